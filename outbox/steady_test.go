package outbox_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// roundCounter is a tracer of pgx that counts the statements which have returned messages, and those which have saved cursors.
type roundCounter struct{ reads, saves, saved atomic.Int64 }

func (c *roundCounter) TraceBatchQuery(_ context.Context, _ *pgx.Conn, query pgx.TraceBatchQueryData) {
	switch rows := query.CommandTag.RowsAffected(); {
	case strings.Contains(query.SQL, "message_id, topic") && strings.Contains(query.SQL, "outbox_slot_") && rows > 0:
		c.reads.Add(1)
	case strings.Contains(query.SQL, "json_to_recordset") && query.CommandTag.Insert():
		c.saves.Add(1)
		c.saved.Add(rows)
	}
}

func (*roundCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (*roundCounter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

func (*roundCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (*roundCounter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func TestRelay_ARoundOfAllBucketsTakesOneReadAndSharesItsSave(t *testing.T) {
	t.Parallel()
	b, counted := setup(t), new(roundCounter)
	config := b.db.Pool.Config()
	config.ConnConfig.Tracer = counted
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(t, err)
	b.runOn(st, b.sink, func(c *outbox.RelayConfig) { c.LeaseFor, c.PollMax = time.Hour, 5*time.Millisecond })
	var want []string
	for wave, isShared := 0, false; !isShared; wave++ { // a worker that is late misses its round
		require.Less(t, wave, 100)
		reads, saves, saved := counted.reads.Load(), counted.saves.Load(), counted.saved.Load()
		var messages []outbox.Message
		for key := range 200 {
			want = append(want, fmt.Sprint(wave, " ", key))
			messages = append(messages, text(fmt.Sprint(key), want[len(want)-1]))
		}
		b.append(messages...)
		b.published(want...)
		b.eventually(func() bool { return counted.saved.Load() >= saved+store.Buckets }, func() string { return "cursors are unsaved" })
		isShared = counted.reads.Load() == reads+1 && counted.saves.Load() == saves+1
	}
}

// ownSave is a program's wrapper around a store.
type ownSave struct {
	*postgres.Store
	saves atomic.Int64
}

func (o *ownSave) Save(ctx context.Context, cursor store.Cursor) error {
	o.saves.Add(1)
	return o.Store.Save(ctx, cursor)
}

func TestRelay_ARoundCallsTheSaveOfAWrapper(t *testing.T) {
	t.Parallel()
	b := setup(t)
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(t, err)
	wrapped := &ownSave{Store: st}
	b.runOn(wrapped, b.sink, nil)
	b.append(text("a", "1"))
	b.eventually(func() bool { return wrapped.saves.Load() > 0 }, func() string { return "its Save is not called" })
}

// polled counts the rounds of a store in memory.
type polled struct {
	*memory.Store
	rounds atomic.Int64
}

func (p *polled) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	p.rounds.Add(1)
	return p.Store.Open(ctx, beginnings)
}

// commitOne commits a message with a key of its own.
func commitOne(t *testing.T, st *memory.Store, number int) {
	t.Helper()
	commit(t, st, number, text(fmt.Sprint(number), ""))
}

// saveWatcher is a store and its sink. It fails a test if anything but Save follows a bucket's page.
type saveWatcher struct {
	*memory.Store
	t        *testing.T
	unsaved  [store.Buckets]atomic.Bool
	renewals atomic.Int64 // that came while a page was unsaved
}

func (w *saveWatcher) Publish(_ context.Context, page outbox.Page) []error {
	assert.False(w.t, w.unsaved[page.Bucket].Swap(true), "a page follows one that is unsaved")
	return make([]error, len(page.Messages))
}

func (w *saveWatcher) Save(ctx context.Context, cursor store.Cursor) error {
	w.unsaved[cursor.Bucket].Store(false)
	return w.Store.Save(ctx, cursor)
}

func (w *saveWatcher) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	for bucket := range w.unsaved {
		if w.unsaved[bucket].Load() {
			w.renewals.Add(1)
			assert.False(w.t, slices.ContainsFunc(request.Idle, func(c store.Cursor) bool { return c.Bucket == bucket }), "a renewal passes an unsaved page")
		}
	}
	return w.Store.Lease(ctx, request)
}

func TestRelay_NothingPassesAPageThatWaitsForItsRoundsSave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := &saveWatcher{Store: memory.New(), t: t}
		(&bed{t: t}).runOn(st, st, func(c *outbox.RelayConfig) { c.LeaseFor = time.Second })
		for number := range 3000 {
			commitOne(t, st.Store, number)
			time.Sleep(time.Second / 700)
		}
		require.Positive(t, st.renewals.Load())
		time.Sleep(2 * 20 * time.Millisecond) // a round for the last message, and one for its save
		synctest.Wait()
		for bucket := range st.unsaved {
			require.False(t, st.unsaved[bucket].Load(), "the last page is saved within PollMax")
		}
	})
}

func TestRelay_AStreamSharesRoundsAndLoneMessagesLeaveAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, sink, sent := &polled{Store: memory.New()}, newMemorySink(), 0
		(&bed{t: t}).runOn(st, sink, func(c *outbox.RelayConfig) { c.PollMax = time.Second })
		send := func() {
			sent++
			commitOne(t, st.Store, sent)
		}
		delay := func() time.Duration {
			began := time.Now()
			for synctest.Wait(); len(sink.messages()) < sent; synctest.Wait() {
				time.Sleep(time.Millisecond)
			}
			return time.Since(began)
		}
		time.Sleep(time.Minute)
		for _, stream := range []struct{ rate, between time.Duration }{{300, 20 * time.Millisecond}, {800, 40 * time.Millisecond}} {
			st.rounds.Store(0)
			for range 10 * stream.rate {
				send()
				time.Sleep(time.Second / stream.rate)
			}
			require.LessOrEqual(t, delay(), stream.between)
			require.InDelta(t, int(10*time.Second/stream.between), st.rounds.Load(), 30)
		}

		time.Sleep(time.Second)
		send()
		require.Zero(t, delay())
		for range 500 { // each follows from the last, as the commands of a saga do
			time.Sleep(2 * time.Millisecond)
			send()
			require.LessOrEqual(t, delay(), 5*time.Millisecond)
		}
	})
}

func TestRelay_ABucketThatItsSinkGivesUpIsTakenAgainAndTheCauseLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		st, sink, failed := memory.New(), newMemorySink(), false
		sink.failWith(func(store.Outgoing) error {
			if failed = !failed; failed {
				return fmt.Errorf("connection refused: %w", outbox.ErrFenced)
			}
			return nil
		})
		stop := (&bed{t: t}).runOn(st, sink, func(c *outbox.RelayConfig) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		commitOne(t, st, 1)
		time.Sleep(time.Minute)
		stop()
		require.Len(t, sink.messages(), 1)
		require.Contains(t, log.String(), "connection refused")
		require.NotContains(t, log.String(), "silent")
	})
}
