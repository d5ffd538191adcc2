//go:build !nokafka && !norabbitmq && !noredis

package e2e_test

import (
	"context"
	"net"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/test/env/kafkad"
	"github.com/oncebox/oncebox/test/env/natsd"
	"github.com/oncebox/oncebox/test/env/rabbitd"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// startPrivate starts a broker of the test's own. restart kills it, as far as it is a process, and
// starts it again with its data.
func startPrivate(t *testing.T, name string) (at brokers.Addresses, restart func()) {
	t.Helper()
	ctx, dir := context.WithoutCancel(t.Context()), t.TempDir()
	switch name {
	case brokers.Kafka:
		server, err := kafkad.Start(ctx, kafkad.Config{Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Kill() })
		return brokers.Addresses{Kafka: server.Address()}, func() {
			server.Kill()
			again, err := kafkad.Start(ctx, kafkad.Config{Dir: dir, Port: server.Port()})
			require.NoError(t, err)
			server = again
		}
	case brokers.RabbitMQ:
		server, err := rabbitd.Start(ctx, rabbitd.Config{Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Kill() })
		return brokers.Addresses{RabbitMQ: server.URL(), RabbitMQManagement: server.ManagementURL()}, func() {
			port, management := server.Ports()
			require.NoError(t, server.SaveDeclarations(ctx))
			server.Kill()
			again, err := rabbitd.Start(ctx, rabbitd.Config{Dir: dir, Port: port, ManagementPort: management})
			require.NoError(t, err)
			server = again
		}
	case brokers.Redis:
		server, err := redisd.Start(ctx, redisd.Config{Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Kill() })
		return brokers.Addresses{Redis: server.URL()}, func() {
			server.Kill()
			again, err := redisd.Start(ctx, redisd.Config{Dir: dir, Port: server.Port()})
			require.NoError(t, err)
			server = again
		}
	case brokers.SQS, brokers.SQSFIFO: // see brokers.Interrupter
		return at, func() {}
	case brokers.NATS:
		server, err := natsd.Start(natsd.Config{StoreDir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Stop() })
		return brokers.Addresses{NATS: server.URL()}, func() {
			port := server.Port()
			server.Stop()
			again, err := natsd.Start(natsd.Config{StoreDir: dir, Port: port})
			require.NoError(t, err)
			server = again
		}
	}
	return proxiedPostgres(t)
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
