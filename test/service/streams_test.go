package service_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	subscriber "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// sent records the statements of a pool, with BEGIN and COMMIT.
type sent struct {
	mu  sync.Mutex
	all []string
}

func (s *sent) note(sql string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, sql)
}

func (s *sent) last(count int) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[max(len(s.all)-count, 0):]
}

func (s *sent) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	s.note(query.SQL)
	return ctx
}

func (s *sent) TraceBatchQuery(_ context.Context, _ *pgx.Conn, query pgx.TraceBatchQueryData) {
	s.note(query.SQL)
}
func (*sent) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (*sent) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}
func (*sent) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

// traced returns a service with three consumers, on a pool of its own.
func (b *bed) traced(poll time.Duration, edit func(*oncebox.Config)) (*shop[pgx.Tx], *sent) {
	own, statements := b.db.Pool.Config(), new(sent)
	own.ConnConfig.Tracer = statements
	pool, err := pgxpool.NewWithConfig(b.t.Context(), own)
	require.NoError(b.t, err)
	b.t.Cleanup(pool.Close)
	config := b.config(sqlqueue.Broker{Create: true, Subscriber: subscriber.Config{Schema: "public", PollInterval: poll}})
	edit(&config)
	s := open(b, oncebox.Pool(pool, postgres.Config{Schema: b.db.Schema}), config)
	for _, name := range []string{"billing", "shipping", "mailing"} {
		oncebox.Handle(s.Service, name, "orders", notePlaced)
	}
	s.Configure(func(c *oncebox.Settings) { c.Concurrency = 2 }, "mailing")
	s.start()
	return s, statements
}

func TestStreams_AllIdlePartsShareOneStatement(t *testing.T) {
	b := setup(t)
	s, statements := b.traced(100*time.Millisecond, func(*oncebox.Config) {})
	for i, produce := range []func(){
		func() { b.insert(`{}`, `{"order_id": "o1", "cents": 1}`) },
		func() { send(s, "orders", OrderPlaced{"o2", 1}) },
	} {
		b.until("five statements in a row ask for all parts", func() bool {
			last := strings.Join(statements.last(5), "")
			return strings.Count(last, ") IS TRUE") == 5*(3+3+1+1) // streams, deferrals, the relay, and pauses
		})
		produce()
		b.until("all have it", func() bool { return len(b.book()) == 3*(i+1) })
	}
}

func TestStreams_ARelayWakesTheReadersOfOtherProcesses(t *testing.T) {
	b := setup(t)
	b.traced(time.Hour, func(c *oncebox.Config) { c.NoRelay = true })
	b.until("it listens", func() bool {
		return len(b.column(`SELECT query FROM pg_stat_activity WHERE datname = current_database() AND query LIKE '%LISTEN oncebox_topics'`)) == 1
	})
	listener, err := pgx.ConnectConfig(t.Context(), b.db.Pool.Config().ConnConfig)
	require.NoError(t, err)
	defer listener.Close(t.Context())
	_, err = listener.Exec(t.Context(), `LISTEN oncebox_topics`)
	require.NoError(t, err)
	writer := b.shop()
	writer.start()
	send(writer, "orders", OrderPlaced{"o1", 1})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err = listener.WaitForNotification(ctx)
	require.NoError(t, err)
	b.until("all have it", func() bool { return len(b.book()) == 3 })
}

func TestStreams_TheSweeperDeletesOnlyOldRowsThatEveryGroupHasRead(t *testing.T) {
	b := setup(t)
	s := b.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1}, OrderPlaced{"o3", 1}, OrderPlaced{"o4", 1})
	send(s, "unread", Invoiced{"o1"})
	s.await("billing claimed", 4)
	require.Contains(t, s.get("/metrics").Body.String(), `table="streams"`)
	require.NoError(t, s.stop())
	b.exec(`UPDATE public.watermill_orders SET created_at = now() - interval '2 days' WHERE "offset" < 4;
UPDATE public.watermill_unread SET created_at = now() - interval '2 days';
CREATE TABLE public.watermill_foreign AS SELECT * FROM public.watermill_unread;
INSERT INTO public.watermill_offsets_orders SELECT 'slow', 1, transaction_id FROM public.watermill_orders WHERE "offset" = 1`)
	sweep := func(dry bool) int {
		sweeper, err := consumer.NewSweeper(s.Store(), consumer.SweeperConfig{Streams: day, Dry: dry, Pause: -1})
		require.NoError(t, err)
		removed, err := sweeper.Once(t.Context())
		require.NoError(t, err)
		return int(removed[store.SweepStreams])
	}
	require.Equal(t, 2, sweep(true))
	require.Equal(t, 2, sweep(false), "what the slow group has read, and the topic without a group")

	b.exec(`UPDATE public.watermill_offsets_orders SET last_processed_transaction_id = '4000000000' WHERE consumer_group = 'slow'`)
	require.Zero(t, sweep(false), "its position is from another cluster")
	b.exec(`DELETE FROM public.watermill_offsets_orders WHERE consumer_group = 'slow'`)

	apart, err := subscriber.NewSubscriber(subscriber.Config{
		Pool: b.db.Pool, Schema: "public", Group: "apart", Tables: func(string) (string, string) { return "watermill_orders", "Positions" },
	})
	require.NoError(t, err)
	_, err = apart.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	require.NoError(t, apart.Close())
	require.Zero(t, sweep(false), "a group has its position in another table")
	b.exec(`DELETE FROM public."Positions"`)

	require.Equal(t, 2, sweep(false))
	require.Equal(t, []string{"4"}, b.column(`SELECT "offset"::text FROM public.watermill_orders`))
	require.Len(t, b.column(`SELECT uuid FROM public.watermill_foreign`), 1, "its groups are unknown")
}

func TestStreams_StartPointLagSweeperAndRewindKnowWhatHasPassedAnOpenTransaction(t *testing.T) {
	b := setup(t)
	s := b.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	late, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer late.Rollback(t.Context())
	_, err = late.Exec(t.Context(), `INSERT INTO public.watermill_orders (created_at, payload) VALUES (now() - interval '2 days', '{"order_id": "late", "cents": 1}')`)
	require.NoError(t, err)
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("billing claimed", 1)
	require.NoError(t, s.stop())
	withMailer := func() {
		s = b.shop()
		oncebox.Handle(s.Service, "billing", "orders", notePlaced)
		oncebox.Handle(s.Service, "mailer", "orders", notePlaced)
		s.Configure(func(c *oncebox.Settings) { c.StartNow = true }, "mailer")
		s.start()
	}
	withMailer()
	require.NoError(t, s.stop())

	connection, err := sqlqueue.Broker{Pool: b.db.Pool, Subscriber: subscriber.Config{Schema: "public"}}.Connect(t.Context(), broker.Service{})
	require.NoError(t, err)
	defer connection.Close()
	var mark horizon.Mark
	unread := func(want int64) {
		t.Helper()
		groups, _, err := s.Store().(store.Grouping).StreamGroups(t.Context())
		require.NoError(t, err)
		require.Len(t, groups, 2)
		for _, group := range groups {
			stands, err := connection.(horizon.Watched).Standing(t.Context(), group.Name, "orders", mark)
			require.NoError(t, err)
			require.Equal(t, []int64{want, want}, []int64{group.Unread, *stands.Unread}, group.Name)
			require.Zero(t, stands.Gap)
			mark = stands.Mark
		}
	}
	unread(0)
	backup := horizon.Position{Time: mark.At, Within: mark.Topic, Offsets: mark.Next}
	require.NoError(t, late.Commit(t.Context()))
	swept, err := s.Store().(store.Streaming).ExpireStreams(t.Context(), store.ExpiryOrder{After: day})
	require.NoError(t, err)
	require.Zero(t, swept.Removed)
	unread(1)
	withMailer()
	s.await("billing claimed", 1)
	s.await("mailer claimed", 1)
	require.NoError(t, s.stop())
	unread(0)
	require.Len(t, b.book(), 3)

	for _, group := range []string{"billing", "mailer"} {
		_, err = connection.(horizon.Log).Rewind(t.Context(), group, "orders", backup)
		require.NoError(t, err)
	}
	unread(2)
}
