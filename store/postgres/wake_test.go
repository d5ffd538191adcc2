package postgres_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// listenOn returns a channel of the wake-ups that st hears, once it listens.
func listenOn(t *testing.T, st store.Listening) <-chan struct{} {
	t.Helper()
	heard := make(chan struct{}, 1000)
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	group.Go(func() {
		if err := st.ListenForAppends(t.Context(), func() { heard <- struct{}{} }); t.Context().Err() == nil {
			t.Error(err)
		}
	})
	awaitWake(t, heard)
	return heard
}

func awaitWake(t *testing.T, heard <-chan struct{}) {
	t.Helper()
	await.Receive(t, time.Minute, heard, "not woken")
}

// wakeCounter counts the wake-ups that a pool sends.
type wakeCounter struct{ atomic.Int64 }

func (w *wakeCounter) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if strings.Contains(data.SQL, "pg_notify") && conn.PgConn().TxStatus() == 'I' {
		w.Add(1)
	}
	return ctx
}

func (*wakeCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func countingWakes(t *testing.T, db *pgtest.DB) (*postgres.Store, *wakeCounter) {
	t.Helper()
	sent := new(wakeCounter)
	return connect(t, db, func(c *pgxpool.Config) { c.MaxConns, c.ConnConfig.Tracer = 4, sent }), sent
}

func TestWake_FollowsEachKindOfCommit(t *testing.T) {
	t.Parallel()
	db := setup(t)
	heard := listenOn(t, open(t, db))
	for name, st := range map[string]postgres.Ports{"pgx": open(t, db), "sql": openSQL(t, db)} {
		unit := begin(t, st, claimOf(t, dedup.Key{ID: name}))
		delayed := note("1")
		delayed.Delay = time.Microsecond
		require.NoError(t, st.Append(unit.Context(t.Context()), delayed))
		require.Empty(t, heard, "not before COMMIT")
		require.NoError(t, unit.Commit(t.Context()))
		awaitWake(t, heard)

		moved, err := st.MoveDue(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, 1, moved)
		awaitWake(t, heard)

		batch, _, err := st.BeginBatch(t.Context(), []store.Claim{claimOf(t, dedup.Key{ID: name + " batch"})})
		require.NoError(t, err)
		require.NoError(t, st.Append(batch.Context(t.Context(), 0), note("2")))
		done(t, batch, 0)
		require.NoError(t, batch.Commit(t.Context()))
		awaitWake(t, heard)

		key := dedup.Key{Scope: dedup.Global, ID: name + " leased"}
		lease, _, err := st.Take(t.Context(), store.RecordClaim{Claim: claimOf(t, key), Key: key, Lease: time.Minute})
		require.NoError(t, err)
		require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{}, func(ctx context.Context) error { return st.Append(ctx, note("4")) }))
		awaitWake(t, heard)

		_, err = st.ChangeSaga(t.Context(), store.SagaLock{ID: openSaga(t, open(t, db), name), IdleTimeout: time.Minute},
			step(func(ctx context.Context) error { return st.Append(ctx, note("3")) }))
		require.NoError(t, err)
		awaitWake(t, heard)
	}
}

// A command exits at once.
func TestRedrive_HasWokenRelaysWhenItReturns(t *testing.T) {
	t.Parallel()
	db := setup(t)
	heard := listenOn(t, open(t, db))
	st, sent := countingWakes(t, db)
	_, err := st.Fail(t.Context(), store.Failure{
		Claim: claimOf(t, dedup.Key{ID: "1"}), Class: dedup.ClassPermanent, MaxAttempts: 1,
		Letter: store.DeadLetter{Consumer: billing, Topic: "orders", MessageID: "1", Class: dedup.ClassPermanent, Reason: "bad"},
	})
	require.NoError(t, err)
	letters, err := st.Letters(t.Context(), billing.Name, 1)
	require.NoError(t, err)
	_, err = st.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "ann", Why: "fixed"}})
	require.NoError(t, err)
	require.EqualValues(t, 1, sent.Load())
	awaitWake(t, heard)
}

// The server refuses NOTIFY as it would with a full queue.
func TestWake_ThatFailsHarmsNoCommit(t *testing.T) {
	t.Parallel()
	db := setup(t)
	heard := listenOn(t, open(t, db))
	_, err := db.Pool.Exec(t.Context(), `ALTER FUNCTION pg_catalog.pg_notify RENAME TO pg_notify_gone`)
	require.NoError(t, err)
	st := open(t, db)
	unit, ctx := take(t, st, "1")
	require.NoError(t, st.Append(ctx, note("1")))
	require.NoError(t, unit.Commit(t.Context()))
	require.Error(t, st.WakeNow(t.Context()))
	require.Equal(t, []string{"1"}, stored(t, db))

	_, err = db.Pool.Exec(t.Context(), `ALTER FUNCTION pg_catalog.pg_notify_gone RENAME TO pg_notify`)
	require.NoError(t, err)
	st.Wake()
	awaitWake(t, heard)
}

func TestWake_HasABoundedRate(t *testing.T) {
	t.Parallel()
	db := setup(t)
	heard := listenOn(t, open(t, db))
	st, sent := countingWakes(t, db)
	began := time.Now()
	for len(heard) < 5 {
		st.Wake()
		time.Sleep(100 * time.Microsecond)
		require.Less(t, time.Since(began), patience)
	}
	require.LessOrEqual(t, sent.Load(), 1+int64(time.Since(began)/(20*time.Millisecond)))
}

func TestWake_IsNotSentInVain(t *testing.T) {
	t.Parallel()
	db := setup(t)
	unheard, sentUnheard := countingWakes(t, db)
	began := time.Now()
	unit, ctx := take(t, unheard, "1")
	require.NoError(t, unheard.Append(ctx, note("1")))
	require.NoError(t, unit.Commit(t.Context()))

	heard := listenOn(t, open(t, db))
	owner, sentByOwner := countingWakes(t, db)
	_, err := owner.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Hour})
	require.NoError(t, err)
	owner.Wake()
	open(t, db).Wake()
	awaitWake(t, heard)
	require.Zero(t, sentByOwner.Load(), "its own relay holds all buckets")
	require.LessOrEqual(t, sentUnheard.Load(), int64(time.Since(began)/(5*time.Second)), "nobody listened")

	require.NoError(t, owner.Leave(t.Context(), store.RelayID{1}))
	owner.Wake()
	require.Eventually(t, func() bool { return sentByOwner.Load() == 1 }, time.Minute, time.Millisecond)
	require.Eventually(t, func() bool { return sentUnheard.Load() == 1 }, time.Minute, 10*time.Millisecond, "it is made up for")
}

func TestWake_LeavesTheLastConnectionAlone(t *testing.T) {
	t.Parallel()
	db := setup(t)
	heard := listenOn(t, open(t, db))
	pool := db.PoolFor("two", func(c *pgxpool.Config) { c.MaxConns = 2 })
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	held, err := pool.Acquire(t.Context())
	require.NoError(t, err)
	st.Wake()
	other := open(t, db)
	for range 3 { // longer than it takes to try twice
		other.Wake()
		awaitWake(t, heard)
	}
	require.EqualValues(t, 1, pool.Stat().AcquireCount())
	held.Release()
	awaitWake(t, heard)
}

func TestWakeNow_ReachesOnlyItsSchemaAndNeedsNoGrant(t *testing.T) {
	t.Parallel()
	db := setup(t)
	// pg_signal_backend stands for a role without any privilege on tables or schemas.
	pool := db.PoolFor("bare", func(c *pgxpool.Config) { c.MaxConns, c.ConnConfig.RuntimeParams["role"] = 1, "pg_signal_backend" })
	named := func(last string) *postgres.Store {
		st, err := postgres.New(pool, postgres.Config{Schema: strings.Repeat("Ü", 31) + last})
		require.NoError(t, err)
		return st
	}
	first, second := listenOn(t, named("1")), listenOn(t, named("2"))
	require.NoError(t, named("1").WakeNow(t.Context()))
	awaitWake(t, first)
	require.NoError(t, named("2").WakeNow(t.Context()))
	awaitWake(t, second)
	require.Empty(t, first)
	require.Empty(t, second)
}

func TestListenForAppends_StaysWithinTheBudgetOfShards(t *testing.T) {
	t.Parallel()
	db := setup(t)
	shard := func(name string, share int32) (*postgres.Store, *pgxpool.Pool) {
		pool := db.PoolFor(name, func(c *pgxpool.Config) { c.MaxConns = share })
		namespace.Attach(pool, namespace.Offer{Name: name})
		st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
		return st, pool
	}
	small, _ := shard("small", 7)
	require.ErrorIs(t, small.ListenForAppends(t.Context(), func() {}), errors.ErrUnsupported)

	large, pool := shard("large", 8)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	require.ErrorIs(t, large.ListenForAppends(ctx, func() {
		require.EqualValues(t, 1, pool.Stat().AcquiredConns())
		stop()
	}), context.Canceled)
	require.Eventually(t, func() bool { return pool.Stat().TotalConns() == 0 }, time.Minute, time.Millisecond, "nobody inherits the LISTEN")
}
