package existing_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"log"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	redelivering "github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// adopt is step 2 of docs/existing.md. edit makes step 3 of it.
func adopt(ctx context.Context, pool *sql.DB, listen string, read func(context.Context, *loop.Broker) error, edit func(*loop.Broker, *oncebox.Service[*sql.Tx])) error {
	feed := &loop.Broker{Horizon: 14 * 24 * time.Hour} // how late a duplicate can come; Kafka's default
	s := oncebox.New(oncebox.SQL(pool, postgres.Config{}), oncebox.Config{Broker: feed, Listen: listen})
	db := oncebox.JoinedSQL(s) // give this to your repositories, in place of the pool
	bill := func(ctx context.Context, payload []byte) error {
		var id string
		err := db.QueryRowContext(ctx, `INSERT INTO invoices VALUES ($1::jsonb #>> '{order,id}', 100) RETURNING order_id`, string(payload)).Scan(&id)
		if err != nil || feed.Sink == nil {
			return err
		}
		return announce(ctx, id, payload)
	}
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ *sql.Tx, payload []byte) error { return bill(ctx, payload) })
	s.Configure(func(c *oncebox.Settings) { c.Key, c.Mode = consumer.JSONFields("order.id"), dedup.Observe }, "billing")
	s.Go(func(ctx context.Context) error { return read(ctx, feed) })
	edit(feed, s)
	return s.Run(ctx)
}

func publishTo(ctx context.Context, feed *loop.Broker, brokers []string) (err error) {
	feed.Sink, err = sink.NewTransactional(ctx, sink.Config{Brokers: brokers, Partitioner: sink.HashPartitioner()}) // before Run
	return err
}

func announce(ctx context.Context, id string, payload []byte) error {
	return oncebox.Publish(ctx, "invoices", payload, func(m *outbox.Message) { m.Key = id }) // in the handler
}

func TestSteps_ObserveRunsTheDuplicatesThatEnforceThenSkips(t *testing.T) {
	t.Parallel()
	b := setup(t, brokers.Kafka, invoices)
	require.NoError(t, b.broker.Make(t.Context(), "invoices"))
	t.Cleanup(func() { _ = b.broker.Remove(context.Background(), "invoices") })
	require.NoError(t, migrations.UpSQL(t.Context(), b.db, migrations.Options{}))
	sent := time.Now()
	run := func(edit func(*loop.Broker, *oncebox.Service[*sql.Tx]), ids ...string) {
		require.ErrorIs(t, adopt(t.Context(), b.db, "127.0.0.1:0", func(ctx context.Context, feed *loop.Broker) error {
			for _, id := range ids {
				assert.NoError(t, feed.Deliver(ctx, "billing", consumer.Delivery{Payload: []byte(`{"order": {"id": "` + id + `"}}`), Sent: sent}))
			}
			return io.EOF
		}, edit), io.EOF)
	}

	run(func(*loop.Broker, *oncebox.Service[*sql.Tx]) {}, "o1", "o1")
	require.Equal(t, 2, b.number(`SELECT count(*) FROM invoices`))

	run(func(feed *loop.Broker, s *oncebox.Service[*sql.Tx]) {
		require.NoError(t, publishTo(t.Context(), feed, []string{b.at.Kafka}))
		t.Cleanup(feed.Sink.(*sink.Transactional).Close)
		s.Configure(func(c *oncebox.Settings) { c.Mode = "" })
	}, "o1", "o2", "o2")
	require.Equal(t, 3, b.number(`SELECT count(*) FROM invoices`))
	events, err := b.broker.Read(t.Context(), "invoices")
	require.NoError(t, err)
	require.Len(t, events, 1)
}

// observe is the consumer without a service of docs/watermill.md.
func observe(ctx context.Context, st *postgres.SQLStore) (*consumer.Consumer, *metrics.Metrics, error) {
	m, err := metrics.New(metrics.Config{}) // in Prometheus's default registry, which you serve
	if err != nil {
		return nil, nil, err
	}
	err = m.WatchStore(st, metrics.StoreConfig{})
	if err != nil {
		return nil, nil, err
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{OnEvent: m.Sweeper})
	if err != nil {
		return nil, nil, err
	}
	go func() { log.Print(sweeper.Run(ctx)) }()

	sameOrder, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		return nil, nil, err
	}
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.JSONFields("order_id"), Fingerprint: sameOrder, OnEvent: m.Consumer,
		Horizon: 14 * 24 * time.Hour, Retention: 15 * 24 * time.Hour, // Kafka's defaults keep a record for up to 14 days
		Mode: dedup.Observe,
	})
	return billing, m, err
}

// withRelay is its relay.
func withRelay(ctx context.Context, st *postgres.SQLStore, m *metrics.Metrics, brokers []string, loop func(context.Context) error) error {
	to, err := sink.NewTransactional(ctx, sink.Config{Brokers: brokers}) // TLS and SASL go into Options
	if err != nil {
		return err
	}
	defer to.Close()
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{OnEvent: m.Outbox})
	if err != nil {
		return err
	}
	return relay.RunAround(ctx, loop) // until your loop returns
}

// total adds up a metric of the default registry.
func total(t *testing.T, name string) (sum int) {
	t.Helper()
	families, err := prometheus.DefaultGatherer.Gather()
	require.NoError(t, err)
	for _, family := range families {
		for _, one := range family.GetMetric() {
			if family.GetName() == name {
				sum += int(one.GetCounter().GetValue() + one.GetGauge().GetValue())
			}
		}
	}
	return sum
}

func TestAlone_ObserveCountsTheDuplicatesThatEnforceThenSkips(t *testing.T) {
	t.Parallel()
	b := setup(t, brokers.Kafka, invoices)
	require.NoError(t, migrations.UpSQL(t.Context(), b.db, migrations.Options{}))
	st := b.store()
	billing, m, err := observe(t.Context(), st)
	require.NoError(t, err)
	deliverTwice := func(ctx context.Context, id string, publish bool) error {
		payload, err := json.Marshal(map[string]any{"order_id": id, "cents": 100})
		for range 2 {
			err = errors.Join(err, redelivering.Deliver(ctx, billing, consumer.Delivery{Topic: "orders", Payload: payload, Sent: time.Now()}, func(ctx context.Context) error {
				if _, err := st.Joined().ExecContext(ctx, `INSERT INTO invoices VALUES ($1, 100)`, id); err != nil || !publish {
					return err
				}
				return outbox.Append(ctx, st, outbox.Message{Topic: b.topic, Key: id, Payload: payload})
			}))
		}
		return err
	}

	require.NoError(t, deliverTwice(t.Context(), "o1", false))
	require.Equal(t, 2, b.number(`SELECT count(*) FROM invoices`))
	require.Equal(t, []int{1, 1}, []int{total(t, "oncebox_observed_total"), total(t, "oncebox_store_up")})

	billing, err = consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id"), OnEvent: m.Consumer})
	require.NoError(t, err)
	require.NoError(t, withRelay(t.Context(), st, m, []string{brokers.Environment().Kafka}, func(ctx context.Context) error {
		err := deliverTwice(ctx, "o2", true)
		assert.Eventually(t, func() bool { return err != nil || total(t, "oncebox_outbox_published_total") > 0 }, patience, 20*time.Millisecond)
		return err
	}))
	require.Equal(t, 3, b.number(`SELECT count(*) FROM invoices`))
	events, err := b.broker.Read(t.Context(), b.topic)
	require.NoError(t, err)
	require.Len(t, events, 1)
}

func TestRestore_TellsALoopToMoveItsGroupBack(t *testing.T) {
	t.Parallel()
	b := setup(t, brokers.Kafka, invoices)
	b.alsoMake("_invoices")
	b.sendTwice(100)
	process := b.live(job{Loop: "franz-go"})
	b.drained()
	b.until("it has reported", func() bool { return b.number(`SELECT count(*) FROM oncebox.report`) > 0 })
	process.End(syscall.SIGKILL)

	st, byAnn := roles.Of(b.store()), repair.Order{Who: "ann", Why: "restored"}
	_, err := repair.BeginRestore{Order: byAnn}.Do(t.Context(), st)
	require.NoError(t, err)
	ended, err := repair.EndRestore{Order: byAnn}.Plan(t.Context(), st)
	require.NoError(t, err)
	require.Regexp(t, `^no service replays for "billing", so move each one's group back .* caught up, end it`, ended.Left.String())
}
