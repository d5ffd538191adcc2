package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/ownnats"
	"github.com/oncebox/oncebox/test/kit/wire"
)

// leaves is what a process logs when it gives its work up.
const leaves = "leaves its messages to other processes"

// overWire is the application_name of the connections of startOver.
const overWire = "over a wire"

// startOver starts a process that reaches the database over a wire.
func (b *bed) startOver(r role) (*process, *wire.Wire) {
	b.t.Helper()
	config, err := pgxpool.ParseConfig(b.DSN)
	require.NoError(b.t, err)
	conn := config.ConnConfig
	way := wire.To(b.t, net.JoinHostPort(conn.Host, strconv.Itoa(int(conn.Port))))
	conn.Host, conn.Port, conn.Fallbacks, config.MaxConns = way.Address.IP.String(), way.Address.AddrPort().Port(), nil, 8
	conn.RuntimeParams["application_name"] = overWire
	pool, err := pgxpool.NewWithConfig(b.t.Context(), config)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { way.End(); pool.Close() })
	return b.begin([]role{r}, func(ctx context.Context, deployed program, p *process) error {
		deployed.pool = pool
		return deployed.run(ctx, p)
	}).says(working), way
}

func TestCutOff_FromTheDatabaseAProcessLeavesItsMessagesToAnotherAndReturns(t *testing.T) {
	onEach(t, "Kafka NATS RabbitMQ UnorderedNATS UnorderedRabbitMQ Postgres SQS DatabaseSQL", func(t *testing.T, b *bed) {
		r := role{Name: billing}
		b.accounts = 64
		victim, way := b.startOver(r)
		b.send(b.accounts)
		b.handlesFrom(billing, 1)
		other := b.start(r)

		way.Freeze()
		b.send(2 * b.accounts)
		b.handlesFrom(billing, 1)

		way.Thaw()
		other.stop()
		b.send(b.accounts)
		b.handlesFrom(billing, 1)
		require.LessOrEqual(t, strings.Count(victim.String(), leaves), 1)
		require.NotContains(t, other.String(), leaves)
	})
}

func TestCutOff_WithinAHandlerAProcessDelaysOnlyThatKey(t *testing.T) {
	onEach(t, "Kafka NATS RabbitMQ Postgres", func(_ *testing.T, b *bed) {
		var way *wire.Wire
		caught := make(chan struct{})
		patient := func(c *oncebox.Settings) { c.HandlerTimeout = patience } // Postgres keeps the transaction for longer than the test waits
		_, way = b.startOver(role{Name: billing, edit: patient, before: func(_ context.Context, e Entry) error {
			if e.Number == 1 && !isClosed(caught) {
				way.Freeze()
				close(caught)
			}
			return nil
		}})
		b.send(1)
		b.until("a handler is caught", func() bool { return isClosed(caught) })
		b.start(role{Name: billing, edit: patient})
		b.send(40)
		b.handles(billing, slices.DeleteFunc(span(1, b.sent), func(number int) bool { return number%b.accounts == 1 })...)
		way.Thaw()
		b.handlesFrom(billing, 1)
	})
}

// cutOff returns what `oncebox stuck` says of processes.
func (b *bed) cutOff() (said []string) {
	facts, err := triage.Gather(b.t.Context(), roles.Of(b.store), store.ReportsAll)
	require.NoError(b.t, err)
	for _, need := range facts.Needs() {
		if need.Kind == triage.CutOff {
			said = append(said, need.What)
		}
	}
	return said
}

func TestCutOff_IsToldToOperatorsOfIdleProcessesUntilItIsOver(t *testing.T) {
	b := setup(t, onNATS)
	b.start(role{Name: billing})
	_, toDatabase := b.startOver(role{Name: billing})
	direct, err := b.broker()
	require.NoError(t, err)
	cut, toBroker := over(t, direct)
	b.adjust = func(broker.Broker) broker.Broker { return cut }
	b.start(role{Name: billing})
	b.until("all have beaten since the last has begun, which would otherwise pass for a replacement", func() bool {
		readers := b.fact(billing).Readers
		return len(readers) == 3 && !slices.ContainsFunc(readers, func(reader servicestate.Reader) bool {
			return !reader.Beats || slices.ContainsFunc(readers, func(other servicestate.Reader) bool { return other.Began.After(reader.Seen) })
		})
	})
	require.Empty(t, b.cutOff())

	toDatabase.Freeze()
	toBroker.Freeze()
	b.until("each is named with its fault", func() bool {
		said := b.cutOff()
		return len(said) == 2 && strings.Contains(fmt.Sprint(said), "can't reach the database") && strings.Contains(fmt.Sprint(said), "no answer from the broker")
	})
	toDatabase.Thaw()
	toBroker.Thaw()
	b.until("none is named", func() bool { return len(b.cutOff()) == 0 })
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// The process has a second way to its broker, as to another node.
func TestCutOff_FromOneNodeOfNATSAProcessTakesAnother(t *testing.T) {
	b := setup(t, onNATS)
	address, err := url.Parse(brokers.Environment().NATS)
	require.NoError(t, err)
	first := wire.To(t, address.Host)
	b.adjust = func(on broker.Broker) broker.Broker {
		own := on.(nats.Broker)
		own.URL, own.Options = first.Address.String()+","+own.URL, []natsgo.Option{natsgo.DontRandomize()}
		return own
	}
	p := b.start(role{Name: billing})
	first.Freeze()
	b.send(10)
	b.handlesFrom(billing, 1)
	p.says("server=" + first.Address.String())
}

// The second address is a server that stands for the rest of the cluster.
func TestCutOff_FromItsClusterANodeOfNATSIsLeft(t *testing.T) {
	b := setup(t, onNATS)
	nodes, _ := ownnats.JetStreams(t)
	conn, err := natsgo.Connect(nodes[0].ClientURL())
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	nodes[1].Shutdown()
	nodes[2].Shutdown()
	b.until("the node knows that it is alone", func() bool {
		_, err := js.StreamNameBySubject(t.Context(), "any")
		return errors.Is(err, &jetstream.APIError{ErrorCode: 10008})
	})
	b.adjust = func(on broker.Broker) broker.Broker {
		own := on.(nats.Broker)
		own.URL, own.Options = nodes[0].ClientURL()+","+own.URL, []natsgo.Option{natsgo.DontRandomize()}
		return own
	}
	b.start(role{Name: billing}).says("has lost its cluster").says("server=" + nodes[0].Addr().String())
	b.send(10)
	b.handlesFrom(billing, 1)
}

// over returns a broker that is reached over a wire.
func over(t *testing.T, on broker.Broker) (broker.Broker, *wire.Wire) {
	switch own := on.(type) {
	case kafka.Broker:
		way := wire.To(t, own.Addresses)
		own.Options = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, way.Address.String())
		})}
		return own, way
	case nats.Broker:
		way := wire.To(t, strings.TrimPrefix(own.URL, "nats://"))
		own.URL = way.Address.String()
		return own, way
	}
	own := on.(amqp.Broker)
	address, err := url.Parse(own.URL)
	require.NoError(t, err)
	way := wire.To(t, address.Host)
	address.Host = way.Address.String()
	own.URL = address.String()
	return own, way
}

func TestCutOff_FromTheBrokerARelayLeavesItsBucketsToAnotherAndReturns(t *testing.T) {
	onEach(t, "Kafka NATS RabbitMQ", func(t *testing.T, b *bed) {
		b.relays, b.configure = true, func(c *oncebox.Config) { c.BrokerName = "behind two addresses" }
		direct, err := b.broker()
		require.NoError(t, err)
		cut, way := over(t, direct)
		other := b.start(role{Name: billing})
		b.adjust = func(broker.Broker) broker.Broker { return cut }
		victim := b.start(role{Name: witness}).says("buckets are taken over")

		way.Freeze()
		b.accounts = 64
		b.append(b.accounts)
		b.handlesFrom(billing, 1)
		victim.says("leaves its buckets to the others")

		way.Thaw()
		other.stop()
		b.relays, b.adjust = false, nil
		b.start(role{Name: billing})
		b.append(b.accounts)
		b.handlesFrom(billing, 1)
	})
}

// append is send through the outbox.
func (b *bed) append(entries int) {
	for range entries {
		b.sent++
		payload := fmt.Appendf(nil, `{"Number":%d,"Account":%d,"Version":1}`, b.sent, b.sent%b.accounts)
		require.NoError(b.t, pgx.BeginFunc(b.t.Context(), b.db.Pool, func(tx pgx.Tx) error {
			return outbox.Append(b.t.Context(), b.store.(*postgres.Store).Tx(tx), outbox.Message{Topic: b.topic(), Key: strconv.Itoa(b.sent % b.accounts), Payload: payload})
		}))
	}
}
