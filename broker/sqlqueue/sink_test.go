package sqlqueue

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// round is a sink whose pages wait until the test lets them all go.
type round struct {
	t       *testing.T
	db      *pgtest.DB
	sink    *sink
	results []chan []error
}

func newRound(t *testing.T) *round {
	t.Helper()
	db, config := pgtest.Open(t), Broker{}
	config.Subscriber.Schema = db.Schema
	connected, err := config.Connect(t.Context(), broker.Service{Pool: db.Pool, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, connected.Close()) })
	_, err = db.Pool.Exec(t.Context(), strings.ReplaceAll(`CREATE SCHEMA IF NOT EXISTS {};
CREATE TABLE {}.watermill_orders ("offset" bigserial, uuid text, created_at timestamptz, payload json, metadata json, transaction_id xid8,
  waits text DEFAULT current_setting('lock_timeout'));
CREATE TABLE {}.watermill_locked (LIKE {}.watermill_orders)`, "{}", db.Schema))
	require.NoError(t, err)
	r := &round{t: t, db: db, sink: &sink{connection: connected.(*connection), turn: make(chan struct{}, writers)}}
	for range writers {
		r.sink.turn <- struct{}{}
	}
	return r
}

// add returns when a page with these payloads waits.
func (r *round) add(ctx context.Context, topic string, payloads ...string) {
	var page outbox.Page
	for i, payload := range payloads {
		page.Messages = append(page.Messages, store.Outgoing{Message: store.Message{ID: fmt.Sprint(len(r.results), "-", i), Topic: topic, Payload: []byte(payload)}})
	}
	result := make(chan []error, 1)
	r.results = append(r.results, result)
	go func() { result <- r.sink.Publish(ctx, page) }()
	r.await(len(r.results))
}

// await returns when so many pages wait.
func (r *round) await(pages int) {
	await.True(r.t, time.Minute, time.Millisecond, func() bool {
		r.sink.mu.Lock()
		defer r.sink.mu.Unlock()
		return len(r.sink.waiting) == pages
	}, "the pages wait")
}

// release frees one of the writers.
func (r *round) release() { <-r.sink.turn }

func (r *round) counts(by string) map[string]int {
	return r.db.Counts(r.t, `SELECT `+by+`::text, count(*)::int FROM %s GROUP BY 1`, "watermill_orders")
}

func TestSink_ThePagesOfARoundShareATransactionAndKeepTheirOrder(t *testing.T) {
	t.Parallel()
	r, large := newRound(t), `"`+strings.Repeat("a", mostInserted)+`"`
	for range store.Buckets {
		r.add(t.Context(), "orders", "1", large, "", "2")
	}
	r.release()
	for _, result := range r.results {
		require.Equal(t, make([]error, 4), <-result)
	}
	require.Len(t, r.counts("transaction_id"), 1)
	require.Contains(t, r.counts("waits"), "50ms", "together they hardly wait for a lock")
	require.Len(t, r.counts("uuid"), 4*store.Buckets)
	require.Equal(t, map[string]int{"true": 4 * store.Buckets}, r.counts(`(right(uuid, 1)::int = ("offset" - 1) %% 4)`))
}

func TestSink_APageAtFaultHarmsNoOtherOfItsRound(t *testing.T) {
	t.Parallel()
	r := newRound(t)
	ending, end := context.WithCancel(t.Context())
	r.add(t.Context(), "orders", "1")
	r.add(t.Context(), "orders", "no JSON", "2")
	r.add(t.Context(), "missing", "3")
	r.add(ending, "orders", "4")
	end()
	require.ErrorIs(t, (<-r.results[3])[0], outbox.ErrOutage)
	r.release()
	require.Equal(t, []error{nil}, <-r.results[0])
	mixed := <-r.results[1]
	require.ErrorContains(t, mixed[0], "takes only JSON")
	require.NoError(t, mixed[1])
	require.ErrorIs(t, (<-r.results[2])[0], outbox.ErrTopicOutage)
	require.Equal(t, map[string]int{"1": 1, "2": 1}, r.counts("payload"))
}

func TestSink_ALockedTableHoldsUpOnlyItsOwnPage(t *testing.T) {
	t.Parallel()
	r := newRound(t)
	locker, err := r.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = locker.Rollback(t.Context()) }()
	_, err = locker.Exec(t.Context(), `LOCK TABLE `+r.db.Schema+`.watermill_locked IN SHARE MODE`)
	require.NoError(t, err)
	r.add(t.Context(), "locked", "1")
	r.add(t.Context(), "orders", "2")
	r.release()
	r.await(0)
	r.release()
	require.Equal(t, []error{nil}, <-r.results[1])
	require.NoError(t, locker.Rollback(t.Context()))
	<-r.results[0] // it is written, or has waited too long
}
