//go:build !nokafka && !norabbitmq && !noredis

package e2e_test

import (
	"net"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
	"github.com/oncebox/oncebox/test/kit/private"
)

// startPrivate starts a broker of the test's own. restart kills it, as far as it is a process, and
// starts it again with its data.
func startPrivate(t *testing.T, name string) (at brokers.Addresses, restart func()) {
	t.Helper()
	switch name {
	case brokers.SQS, brokers.SQSFIFO: // see brokers.Interrupter
		return at, func() {}
	case brokers.SQL:
		return proxiedPostgres(t)
	}
	return private.Start(t, name)
}

// proxiedPostgres is the common Postgres behind a proxy that cuts all connections.
func proxiedPostgres(t *testing.T) (at brokers.Addresses, restart func()) {
	t.Helper()
	address, err := url.Parse(brokers.Environment().Postgres)
	require.NoError(t, err)
	config, err := pgxpool.ParseConfig(address.String())
	require.NoError(t, err)
	proxy, err := pgproxy.Start(config)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, proxy.Close()) })
	address.Host = net.JoinHostPort(config.ConnConfig.Host, strconv.Itoa(int(config.ConnConfig.Port)))
	return brokers.Addresses{Postgres: address.String()}, func() {
		proxy.GoAway()
		time.AfterFunc(time.Second, proxy.ComeBack)
	}
}

func TestOnce_BrokerKilledInMidWork(t *testing.T) {
	shown.OnEachBroker(t, "a broker that is killed in mid-work and comes back loses and doubles nothing", func(t *testing.T, name string) {
		at, restart := startPrivate(t, name)
		q := openQueue(t, name, at)
		orders := numbered(100)
		q.publish(orders...)
		var runs atomic.Int32
		reached := make(chan struct{})
		stop := q.route(q.consumer(q.db.Pool, nil), func(msg *message.Message) ([]*message.Message, error) {
			if runs.Add(1) == 30 {
				if managed, is := q.broker.(brokers.Interrupter); is {
					managed.Interrupt(reading.Back)
				}
				close(reached)
			}
			return q.write(msg)
		})
		<-reached
		restart()
		require.Eventually(t, func() bool { return q.claims() == len(orders) }, 2*patience, 20*time.Millisecond, "orders are missing")
		stop()
		q.onceEach(orders...)
		require.Empty(t, q.letters())
		require.Empty(t, q.attempts(), "an outage is not the message's fault")
	})
}
