package outbox_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/timers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// elsewhere is a store that shares only the database with the bed's.
func (b *bed) elsewhere(connections int32) *postgres.Store {
	b.t.Helper()
	pool := b.db.PoolFor("elsewhere", func(c *pgxpool.Config) { c.MaxConns = connections })
	st, err := postgres.New(pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(b.t, err)
	return st
}

// listeners returns the process IDs of those who listen in the bed's database.
func (b *bed) listeners() []int32 {
	b.t.Helper()
	rows, err := b.db.Pool.Query(b.t.Context(), `
SELECT pid FROM pg_locks
WHERE locktype = 'advisory' AND mode = 'ShareLock' AND granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`)
	require.NoError(b.t, err)
	found, err := pgx.CollectRows(rows, pgx.RowTo[int32])
	require.NoError(b.t, err)
	return found
}

func (b *bed) awaitListeners(count int) {
	b.t.Helper()
	b.eventually(func() bool { return len(b.listeners()) == count }, func() string { return fmt.Sprint(b.listeners()) })
}

func seldom(c *outbox.RelayConfig) { c.PollMax, c.LeaseFor = time.Minute, 0 }

type relayStore interface {
	store.Outbox
	store.Listening
}

// timed notes a relay's last poll.
type timed struct {
	relayStore
	polled atomic.Int64 // Unix nanoseconds
}

func (s *timed) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	defer func() { s.polled.Store(time.Now().UnixNano()) }()
	return s.relayStore.Open(ctx, beginnings)
}

// drowsy is just below a pause between two polls, 2.56 s. The next one is twice as long.
const drowsy = 2500 * time.Millisecond

// runListening runs a relay that polls seldom, until it listens.
func (b *bed) runListening(st relayStore) (watched *timed, stop func()) {
	b.t.Helper()
	watched = &timed{relayStore: st}
	stop = b.runOn(watched, b.sink, seldom)
	b.awaitListeners(1)
	return watched, stop
}

// publishedUnpolled waits until the relay has just polled after a long pause. What send appends then is published
// before the next poll is due.
func (b *bed) publishedUnpolled(watched *timed, send func(outbox.Message)) {
	b.t.Helper()
	var sent []string
	timers.Beat(b.t, 2*drowsy, func() time.Duration {
		last := int64(0)
		b.eventually(func() bool {
			before := last
			last = watched.polled.Load()
			return before > 0 && time.Duration(last-before) > drowsy
		}, func() string { return "it still polls often" })
		sent = append(sent, fmt.Sprint(len(sent)))
		send(text("a", sent[len(sent)-1]))
		b.published(sent...)
		return time.Since(time.Unix(0, last))
	})
}

func TestRelay_IsWokenByAnotherProcess(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*bed) relayStore{
		"on a pool of one connection": func(b *bed) relayStore { return b.elsewhere(1) },
		"on database/sql": func(b *bed) relayStore {
			pool := stdlib.OpenDB(*b.db.Pool.Config().ConnConfig)
			pool.SetMaxOpenConns(1)
			b.t.Cleanup(func() { require.NoError(b.t, pool.Close()) })
			st, err := postgres.NewSQL(pool, postgres.Config{Schema: b.db.Schema})
			require.NoError(b.t, err)
			return st
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			watched, stop := b.runListening(open(b))
			b.publishedUnpolled(watched, func(one outbox.Message) {
				b.append(one)
				b.st.Wake()
			})
			stop()
			b.awaitListeners(0)
		})
	}
}

func TestRelay_PollsWhenItListensAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	watched, _ := b.runListening(b.elsewhere(4))
	b.publishedUnpolled(watched, func(one outbox.Message) {
		b.awaitListeners(1)
		b.append(one)
		_, err := b.db.Pool.Exec(t.Context(), `SELECT pg_terminate_backend($1)`, b.listeners()[0])
		require.NoError(t, err)
	})
	b.awaitListeners(1)
}

func TestRelay_PollsWhenADelayedMessageIsDue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	watched, _ := b.runListening(b.elsewhere(4))
	b.publishedUnpolled(watched, func(late outbox.Message) {
		late.Delay = 300 * time.Millisecond
		b.append(late)
		b.st.Wake()
	})
}

func TestRelay_WithNoListenOpensNoConnection(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.run(func(c *outbox.RelayConfig) { c.NoListen = true })
	b.append(text("a", "1"))
	b.published("1")
	require.Empty(t, b.listeners())
}
