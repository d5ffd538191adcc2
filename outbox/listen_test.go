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

// runDrowsy runs a relay until it has just polled after a long pause.
func (b *bed) runDrowsy(st relayStore) (stop func()) {
	b.t.Helper()
	watched := &timed{relayStore: st}
	stop = b.runOn(watched, b.sink, seldom)
	b.awaitListeners(1)
	before := int64(0)
	b.eventually(func() bool {
		last := watched.polled.Load()
		defer func() { before = last }()
		return before > 0 && time.Duration(last-before) > drowsy
	}, func() string { return "it still polls often" })
	return stop
}

// publishedUnpolled is published, before the next poll of a relay from runDrowsy, which is five seconds away.
func (b *bed) publishedUnpolled(payload string) {
	b.t.Helper()
	began := time.Now()
	b.published(payload)
	require.Less(b.t, time.Since(began), 4*time.Second)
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
			stop := b.runDrowsy(open(b))
			b.append(text("a", "1"))
			b.st.Wake()
			b.publishedUnpolled("1")
			stop()
			b.awaitListeners(0)
		})
	}
}

func TestRelay_PollsWhenItListensAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.runDrowsy(b.elsewhere(4))
	b.append(text("a", "1"))
	_, err := b.db.Pool.Exec(t.Context(), `SELECT pg_terminate_backend($1)`, b.listeners()[0])
	require.NoError(t, err)
	b.publishedUnpolled("1")
	b.awaitListeners(1)
}

func TestRelay_PollsWhenADelayedMessageIsDue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.runDrowsy(b.elsewhere(4))
	late := text("a", "1")
	late.Delay = 300 * time.Millisecond
	b.append(late)
	b.st.Wake()
	b.publishedUnpolled("1")
}

func TestRelay_WithNoListenOpensNoConnection(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.run(func(c *outbox.RelayConfig) { c.NoListen = true })
	b.append(text("a", "1"))
	b.published("1")
	require.Empty(t, b.listeners())
}
