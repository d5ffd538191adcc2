package postgres_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

var charge = provider.Call{Provider: "stripe", Operation: "POST /charges", Key: "key-1", Window: time.Hour}

// own takes a record for billing whose owners may be idle in a transaction for so long.
func own(t *testing.T, st store.Records, id string, idle time.Duration) (store.RecordClaim, store.RecordLease) {
	t.Helper()
	key := dedup.Key{Scope: dedup.Global, ID: id}
	claim := store.RecordClaim{Claim: claimOf(t, key), Key: key, Lease: time.Hour, NewKeys: 1000}
	claim.IdleTimeout = idle
	lease, held, err := st.Take(t.Context(), claim)
	require.NoError(t, err)
	require.Nil(t, held)
	return claim, lease
}

// waiting returns when a statement waits for a lock.
func waiting(t *testing.T, db *pgtest.DB) {
	t.Helper()
	require.Eventually(t, func() bool {
		var found bool
		err := db.Pool.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock')`).Scan(&found)
		return err == nil && found
	}, patience, time.Millisecond)
}

func TestDismissCalls_LeavesThoseOfTheNextOwner(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claim, lease := own(t, st, "1", 0)
	_, err := st.OpenCall(t.Context(), lease, charge)
	require.NoError(t, err)

	next, err := db.Pool.Begin(t.Context()) // takes the record over and makes the call again
	require.NoError(t, err)
	for _, sql := range []string{
		`UPDATE ` + table(db, "idempotency_store") + ` SET lock_version = lock_version + 1`,
		`UPDATE ` + table(db, "provider_key") + ` SET pending = pending + 1`,
	} {
		_, err = next.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	dismissed := make(chan error, 1)
	go func() { dismissed <- st.DismissCalls(t.Context(), lease, "ann", "asked the bank") }()
	waiting(t, db)
	require.NoError(t, next.Commit(t.Context()))
	require.ErrorIs(t, <-dismissed, dedup.ErrLeaseLost)
	made, err := st.Calls(t.Context(), claim.ID)
	require.NoError(t, err)
	require.Equal(t, 2, made[0].Pending)
}

// freezing is a tracer that stops its process before a statement until it is let go.
type freezing struct {
	before string
	frozen chan struct{}
	thaw   chan struct{}
}

func (f *freezing) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if strings.Contains(query.SQL, f.before) {
		close(f.frozen)
		<-f.thaw
	}
	return ctx
}

func (f *freezing) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestOpenCall_AFrozenProcessKeepsNoRecordLocked(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claim, lease := own(t, st, "1", 100*time.Millisecond)
	config := db.Pool.Config()
	frozen := &freezing{"LEFT JOIN", make(chan struct{}), make(chan struct{})}
	config.ConnConfig.Tracer = frozen
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	zombie, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	opened := make(chan error, 1)
	go func() {
		_, err := zombie.OpenCall(t.Context(), lease, charge)
		opened <- err
	}()
	select {
	case <-frozen.frozen:
	case err := <-opened:
		require.Fail(t, "was not frozen", "%v", err)
	}
	defer func() {
		close(frozen.thaw)
		require.Error(t, <-opened)
	}()
	require.NoError(t, db.Clock()(t.Context(), 2*time.Hour))
	asking, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	_, err = st.Reclaim(asking, claim, lease.LockVersion)
	require.NoError(t, err)
}

// Plans are made when the tables have no rows, and kept.
func TestRecords_AreFoundByTheirIndexesFromTheFirst(t *testing.T) {
	t.Parallel()
	db := setup(t)
	pool, err := pgxpool.NewWithConfig(t.Context(), db.Pool.Config())
	require.NoError(t, err)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for i := range 10 {
		claim, lease := own(t, st, strconv.Itoa(i), time.Minute)
		_, err = st.OpenCall(t.Context(), lease, charge)
		require.NoError(t, err)
		require.NoError(t, st.CloseCall(t.Context(), lease, charge, provider.Unknown))
		require.NoError(t, st.DismissCalls(t.Context(), lease, "ann", "asked the bank"))
		require.NoError(t, st.Extend(t.Context(), lease, time.Millisecond))
		require.NoError(t, st.ReleaseRecord(t.Context(), lease, store.Release{}))
		lease, err = st.Reclaim(t.Context(), claim, lease.LockVersion+1)
		require.NoError(t, err)
		require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate}, nil))
		_, err = st.Unresolved(t.Context(), billing.Name, 0, 0, 10)
		require.NoError(t, err)
		asked := store.Resolution{ClaimID: claim.ID, Seen: lease.LockVersion, Verb: store.ResolveFailed, Retention: time.Hour, Who: "ann", Why: "asked"}
		require.NoError(t, st.Resolve(t.Context(), asked, nil))
		_, err = st.Renew(t.Context(), claim, lease.LockVersion+1)
		require.NoError(t, err)
	}
	// The first five plans of a statement are made for its values and are not kept. Those for the list of
	// records, which is for people, may read a table that is nearly empty.
	notKept := map[string]int{"idempotency_store": 5}
	pool.Close() // its connections tell what they have done when they end
	for _, name := range []string{"idempotency_store", "idempotency_scope", "provider_key"} {
		var whole, indexed int
		require.Eventually(t, func() bool {
			err := db.Pool.QueryRow(t.Context(), `SELECT seq_scan, idx_scan FROM pg_stat_user_tables WHERE relname = $1`, name).Scan(&whole, &indexed)
			return err == nil && indexed >= 10
		}, patience, 10*time.Millisecond, name)
		require.LessOrEqual(t, whole, notKept[name], "%s was read as a whole", name)
		var options []string
		require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT reloptions FROM pg_class WHERE relname = $1`, name).Scan(&options))
		require.Contains(t, options, "autovacuum_analyze_threshold=10000")
	}
}
