package growth_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// upToDate is the group that has read the whole stream.
const upToDate = "up to date"

const makeTopics = `
CREATE TABLE watermill_stream (
  "offset" bigserial, uuid text DEFAULT '1', created_at timestamptz DEFAULT now(), payload bytea, metadata json DEFAULT '{}',
  transaction_id xid8 NOT NULL DEFAULT pg_current_xact_id(), PRIMARY KEY (transaction_id, "offset")
) WITH (autovacuum_enabled = off);
CREATE TABLE watermill_queue (
  "offset" serial PRIMARY KEY, uuid text DEFAULT '1', created_at timestamp DEFAULT now(), payload bytea, metadata json DEFAULT '{}',
  acked boolean NOT NULL DEFAULT false
) WITH (autovacuum_enabled = off)`

// brokerRows are a stream's history, a queue's backlog behind some acked messages, and the delays of another queue.
var brokerRows = map[string]string{
	"watermill_stream": `(transaction_id) SELECT (3 + i / 2000)::text::xid8`,
	"watermill_queue":  `(acked) SELECT i <= $1 / 20`,
	"oncebox_reading":  `(messages, consumer_group, reader, until, taken) SELECT '"public"."other"', '', id, t + '1 day', ARRAY[i]`,
}

// growBroker is grow for Postgres as the broker.
func growBroker(t *testing.T, m *meter, used bool) {
	t.Parallel()
	dsn := pgtest.Installed(t)
	const inPublic = `SET search_path = public`
	owner, holder := connect(t, dsn, inPublic, nil), connect(t, dsn, inPublic, nil)
	must(owner.Exec(t.Context(), makeTopics))
	var now atomic.Int32
	open := func(plans string) brokerScene {
		polled := bell.New()
		pool := connect(t, dsn, explainAll+`; SET plan_cache_mode = `+plans, func(_ *pgconn.PgConn, notice *pgconn.Notice) {
			if m.note(state(now.Load()), notice.Message); strings.Contains(notice.Message, idleGroup) {
				polled.Ring()
			}
		})
		return brokerScene{t, pool, owner, holder, polled}
	}
	play := func(in state, scenes ...brokerScene) {
		now.Store(int32(in))
		for _, one := range scenes {
			one.stream(t.Context())
			one.queue(t.Context())
			one.administer(t.Context())
		}
	}
	const analyze = `ANALYZE watermill_stream, watermill_queue, oncebox_reading`

	play(small, open("auto"))
	must(owner.Exec(t.Context(), `ALTER TABLE oncebox_reading SET (autovacuum_enabled = off)`))
	for table := range brokerRows {
		if !used {
			must(owner.Exec(t.Context(), `DELETE FROM `+table))
		}
	}
	must(owner.Exec(t.Context(), analyze))
	cached := open("force_generic_plan")
	play(small, cached)
	must(owner.Exec(t.Context(), `DELETE FROM watermill_queue`)) // so that the acked rows come first
	for table, insert := range brokerRows {
		must(owner.Exec(t.Context(), `INSERT INTO `+table+insert+numbered, many))
	}
	play(warm, cached)
	restarted := open("auto")
	play(fresh, restarted, open("force_generic_plan"))
	must(owner.Exec(t.Context(), analyze))
	play(analyzed, restarted, cached)
}

// brokerScene makes subscribers and a store run each of their statements on topics.
type brokerScene struct {
	t             *testing.T
	pool          *pgxpool.Pool
	owner, holder *pgxpool.Pool // are not measured
	polled        *bell.Bell    // rings when the group upToDate is idle
}

// read publishes a message, and passes the first one of a subscription to handle. It acks any others.
func (s brokerScene) read(ctx context.Context, topic string, config sqlqueue.Config, handle func(*message.Message) bool) {
	must(s.owner.Exec(ctx, `INSERT INTO watermill_`+topic+` DEFAULT VALUES`))
	config.Pool, config.Schema, config.PollInterval, config.Logger = s.pool, "public", 5*time.Millisecond, watermill.NopLogger{}
	subscriber := must(sqlqueue.NewSubscriber(config))
	messages := must(subscriber.Subscribe(ctx, topic))
	first := <-messages
	go func() {
		for msg := range messages {
			msg.Ack()
		}
	}()
	handle(first)
	subscriber.Close()
}

func (s brokerScene) stream(ctx context.Context) {
	ownOffsets := func(string) (messages, offsets string) { return "watermill_stream", "positions" }
	for _, buffer := range []int{0, page} { // without and with lanes
		s.read(ctx, "stream", sqlqueue.Config{Group: upToDate, Buffer: buffer}, func(msg *message.Message) bool {
			polled, stop := s.polled.Listen()
			defer stop()
			msg.Ack()
			<-polled
			return true
		})
		fromNow := feedback.Subscription{Position: horizon.Position{Within: "3", Offsets: map[int32]int64{0: 0}}}
		s.read(feedback.WithSubscription(ctx, fromNow), "stream", sqlqueue.Config{Group: "new", Buffer: buffer, Tables: ownOffsets}, (*message.Message).Ack)
		must(s.owner.Exec(ctx, `DELETE FROM positions`))
	}
}

func (s brokerScene) queue(ctx context.Context) {
	s.read(ctx, "queue", sqlqueue.Config{}, (*message.Message).Ack)
	s.read(ctx, "queue", sqlqueue.Config{DeleteAcked: true}, (*message.Message).Ack)
	s.read(ctx, "queue", sqlqueue.Config{NackDelay: time.Millisecond}, (*message.Message).Nack)
	s.read(ctx, "queue", sqlqueue.Config{CloseTimeout: time.Millisecond}, func(*message.Message) bool { return false })
}

// administer reads a stream past an open transaction, looks at it, and sweeps it.
func (s brokerScene) administer(ctx context.Context) {
	st := must(postgres.New(s.pool, postgres.Config{Logger: slog.New(slog.DiscardHandler)}))
	older := must(s.holder.Begin(ctx))
	defer older.Rollback(ctx)
	must(older.Exec(ctx, `SELECT pg_current_xact_id()`))
	s.stream(ctx)
	require.NotEmpty(s.t, must(st.Streams(ctx)))
	must(s.owner.Exec(ctx, `INSERT INTO watermill_offsets_stream VALUES ('gone', 0, '0') ON CONFLICT DO NOTHING`))
	must(st.ExpireStreams(ctx, store.ExpiryOrder{Part: store.SweepStreams, After: time.Microsecond}))
	must(st.StreamWaits(ctx))
	groups := must2(st.StreamGroups(ctx))
	check(st.RetireConsumer(ctx, store.RetireOrder{Groups: groups[:1], Who: who, Why: why}))
	must(s.owner.Exec(ctx, `DELETE FROM oncebox_reading WHERE messages = 'retired from watermill_offsets_stream'; DELETE FROM watermill_offsets_stream WHERE consumer_group = 'gone'`))
	for _, dry := range []bool{true, false} {
		must(st.ExpireStreams(ctx, store.ExpiryOrder{Part: store.SweepStreams, After: day, Dry: dry}))
	}
}
