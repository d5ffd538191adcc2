package postgres_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// fillInbox inserts claims of billing that are so old.
func fillInbox(t *testing.T, db *pgtest.DB, st *postgres.Store, claims int, age time.Duration) {
	t.Helper()
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now, Clock: now}))
	_, err = db.Pool.Exec(t.Context(), `UPDATE `+table(db, "consumer")+` SET since = '-infinity'`)
	require.NoError(t, err)
	_, err = db.Pool.Exec(t.Context(), `INSERT INTO `+table(db, "inbox")+` (at, consumer, claim_id)
		SELECT now() - make_interval(secs => $2), (SELECT id FROM `+table(db, "consumer")+`), gen_random_uuid()
		FROM generate_series(1, $1)`, claims, age.Seconds())
	require.NoError(t, err)
}

func sweepOrder(part store.SweepPart) store.SweepOrder {
	return store.SweepOrder{Part: part, Rows: 1000, Outage: 24 * time.Hour}
}

func TestSweep_PieceOfClaimsReadsItsBlocksOnly(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	fillInbox(t, db, st, 50_000, billing.Retention+time.Hour)
	_, err := db.Pool.Exec(t.Context(), `ANALYZE `+table(db, "inbox"))
	require.NoError(t, err)
	plan := planOf(t, db, postgres.DeleteClaims(db.Schema), "(0,0)", "(8,0)")
	require.Contains(t, plan, "Tid Range Scan on inbox")
	require.NotContains(t, plan, "Seq Scan on inbox")

	done, err := st.Sweep(t.Context(), sweepOrder(store.SweepClaims))
	require.NoError(t, err)
	require.False(t, done.Done)
	require.InDelta(t, 1000, done.Removed, 200)
	removed := done.Removed
	for !done.Done {
		done, err = st.Sweep(t.Context(), sweepOrder(store.SweepClaims))
		require.NoError(t, err)
		removed += done.Removed
	}
	require.EqualValues(t, 50_000, removed)
}

func TestSweep_ExpiredRecordsAreFoundByTheirIndex(t *testing.T) {
	t.Parallel()
	db := setup(t)
	own(t, open(t, db), "1", time.Hour)
	_, err := db.Pool.Exec(t.Context(), `INSERT INTO `+table(db, "idempotency_store")+` (claim_id, consumer, scope, idempotency_key, status, completed_at, expires_at)
		SELECT gen_random_uuid(), consumer, scope, idempotency_key, 'COMPLETED', now(), now() + interval '1 day'
		FROM `+table(db, "idempotency_store")+`, generate_series(1, 20000)`)
	require.NoError(t, err)
	_, err = db.Pool.Exec(t.Context(), `ANALYZE `+table(db, "idempotency_store"))
	require.NoError(t, err)
	require.Contains(t, planOf(t, db, postgres.DeleteRecords(db.Schema), 1000, 0.0), "idempotency_store_expired")
}

// Few records are in progress when statistics are taken, so their index looks cheaper than the primary key. Under load
// it is not: each statement would read all of them.
func TestRecords_OneIsFoundByItsKeyHoweverFewWereInProgress(t *testing.T) {
	t.Parallel()
	ctx, db, sent := t.Context(), setup(t), &recorder{sent: make(map[string][]any)}
	st := connect(t, db, func(config *pgxpool.Config) { config.ConnConfig.Tracer = sent })
	claim, lease := own(t, st, "1", time.Hour)
	require.NoError(t, st.Extend(ctx, lease, time.Hour))
	require.NoError(t, st.DismissCalls(ctx, lease, "ann", "none was made"))
	require.NoError(t, st.ReleaseRecord(ctx, lease, store.Release{Repeatable: true}))
	lease, err := st.Reclaim(ctx, claim, lease.LockVersion+1)
	require.NoError(t, err)
	require.NoError(t, st.SettleRecord(ctx, lease, store.Ending{}, func(context.Context) error { return nil }))
	_, lease = own(t, st, "2", time.Hour)
	require.NoError(t, st.SettleRecord(ctx, lease, store.Ending{}, nil))
	_, err = db.Pool.Exec(ctx, `INSERT INTO `+table(db, "idempotency_store")+` (claim_id, consumer, scope, idempotency_key, status, completed_at, expires_at)
		SELECT gen_random_uuid(), consumer, scope, idempotency_key, 'COMPLETED', now(), now() + interval '1 day'
		FROM `+table(db, "idempotency_store")+`, generate_series(1, 5000); ANALYZE `+table(db, "idempotency_store"))
	require.NoError(t, err)
	planned := 0
	for sql, args := range sent.all() {
		if strings.Contains(sql, "idempotency_store") && strings.Contains(sql, "UPDATE") {
			planned++
			assert.NotContains(t, planOf(t, db, sql, args...), "idempotency_store_orphaned", sql)
		}
	}
	require.GreaterOrEqual(t, planned, 6)
}

func planOf(t *testing.T, db *pgtest.DB, sql string, args ...any) string {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), `EXPLAIN `+sql, args...)
	require.NoError(t, err)
	lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return strings.Join(lines, "\n")
}

// Claims of intents on both sides of a day's emptying are never taken twice.
func TestSweep_DayIsEmptiedOnlyWhenNothingInItIsNeeded(t *testing.T) {
	t.Parallel()
	for age, emptied := range map[time.Duration]bool{
		20 * 24 * time.Hour:                 false, // its day still takes claims
		32 * 24 * time.Hour:                 true,  // closed, and the claim's retention is over
		postgres.RingMaxAge - 1*time.Minute: false,
	} {
		t.Run(fmt.Sprint(age), func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := open(t, db)
			now, err := st.Now(t.Context())
			require.NoError(t, err)
			key := dedup.Key{Scope: dedup.Global, ID: "1", At: now.Truncate(time.Millisecond)}
			require.NoError(t, begin(t, st, claimOf(t, key)).Commit(t.Context()))
			require.NoError(t, db.Clock()(t.Context(), age))
			require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now.Add(age), Clock: now}))
			done, err := st.Sweep(t.Context(), sweepOrder(store.SweepDays))
			require.NoError(t, err)
			require.Equal(t, emptied, done.Removed == 1)
			var rows int
			require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT count(*) FROM `+table(db, "claims")).Scan(&rows))
			require.Equal(t, emptied, rows == 0)
		})
	}
}

// A sweeper comes every few minutes, and looks at the days less often.
func TestSweep_DaysAreLookedAtAgainWhileSweepersComeAllTheTime(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	key := dedup.Key{Scope: dedup.Global, ID: "1", At: now.Truncate(time.Millisecond)}
	require.NoError(t, begin(t, st, claimOf(t, key)).Commit(t.Context()))
	age, removed, pass := 31*24*time.Hour, int64(0), db.Clock()
	require.NoError(t, pass(t.Context(), age))
	for range 24 { // for four hours, in which the day gets over
		require.NoError(t, pass(t.Context(), 10*time.Minute))
		age += 10 * time.Minute
		require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now.Add(age), Clock: now}))
		done, err := st.Sweep(t.Context(), sweepOrder(store.SweepDays))
		require.NoError(t, err)
		removed += done.Removed
	}
	require.EqualValues(t, 1, removed)
}

func TestSweep_ClaimOfADeadLetterOutlivesItsDay(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	claim := claimOf(t, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Truncate(time.Millisecond)})
	_, err = st.Fail(t.Context(), store.Failure{
		Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Topic: "orders"},
	})
	require.NoError(t, err)
	require.NoError(t, db.Clock()(t.Context(), 70*24*time.Hour))
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now.Add(70 * 24 * time.Hour), Clock: now}))
	done, err := st.Sweep(t.Context(), sweepOrder(store.SweepDays))
	require.NoError(t, err)
	require.Zero(t, done.Removed)
	_, held, err := st.Begin(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, dedup.Failed, held.Record.Status, "beside the ring by now")
}

// A claim that waits for the lock of a part, or a sweeper that is frozen, keeps nobody from claiming.
func TestSweep_AnotherOneIsTold(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	tx, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) }()
	_, err = tx.Exec(t.Context(), `SELECT FROM `+table(db, "sweep")+` WHERE part = 'claims' FOR UPDATE`)
	require.NoError(t, err)
	done, err := st.Sweep(t.Context(), sweepOrder(store.SweepClaims))
	require.NoError(t, err)
	require.Equal(t, store.Swept{Busy: true}, done)
}

func TestForgotten_IsReadInTheTransactionThatHasTheClaim(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	fillInbox(t, db, st, 1, billing.Retention+time.Hour)
	unit := begin(t, st, claimOf(t, dedup.Key{Scope: dedup.Global, ID: "1"}))
	_, err := st.Sweep(t.Context(), sweepOrder(store.SweepClaims)) // after the claim
	require.NoError(t, err)
	until, err := st.Forgotten(unit.Context(t.Context()), billing)
	require.NoError(t, err)
	require.False(t, until.IsZero())
	require.NoError(t, unit.Commit(t.Context()))
}
