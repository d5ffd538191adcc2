package postgres_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const deferredRowsRead = `
SELECT pg_stat_get_tuples_returned($1::text::regclass) + sum(pg_stat_get_tuples_returned(indexrelid))::bigint
FROM pg_index
WHERE indrelid = $1::text::regclass`

func TestDeferred_ALongLaneWithoutClaimsIsNeverReadAsAWhole(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), pgtest.Migrated(t)
	config := db.Pool.Config()
	config.MaxConns = 1 // whose statistics are read
	pool, err := pgxpool.NewWithConfig(ctx, config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	must := func(_ any, err error) { t.Helper(); require.NoError(t, err) }
	must(heldLane.Hold(ctx, st, 0))
	execIn(t, db, `
UPDATE oncebox.inbox_deferred SET claim_id = NULL;
INSERT INTO oncebox.inbox_deferred (id, lane, source, consumer, broker, topic, message_id, metadata, payload)
SELECT lpad(i::text, 32, '0')::uuid, lane, source, consumer, '', topic, '', '{}', ''
FROM oncebox.inbox_deferred, generate_series(1, 50000) AS i;
ANALYZE oncebox.inbox_deferred`)
	cheap := func(what string) {
		t.Helper()
		var rows int
		must(pool.Exec(ctx, `SELECT pg_stat_force_next_flush()`))
		require.NoError(t, pool.QueryRow(ctx, deferredRowsRead, table(db, "inbox_deferred")).Scan(&rows))
		require.Less(t, rows, 50000, what)
	}

	for i := range 8 { // plans become generic after five
		one := failingLane.Message(i)
		claim := store.Claim{ID: one.ClaimID, Consumer: one.Consumer, Lane: one.Lane}
		unit, _, err := st.Begin(ctx, claim)
		require.NoError(t, err)
		require.NoError(t, unit.Rollback(ctx))
		batch, _, err := st.BeginBatch(ctx, []store.Claim{claim})
		require.NoError(t, err)
		require.NoError(t, batch.Rollback(ctx))
		cheap("claims")
		must(st.TendDeferred(ctx, heldLane.Retrier(), 0, 100000))
		cheap("tending")
	}
	must(st.Deferrals(ctx))
	cheap("summary")

	execIn(t, db, `DELETE FROM oncebox.dead_letter`)
	must(st.TendDeferred(ctx, heldLane.Retrier(), 0, 100000))
	taken, _, err := st.TakeDeferred(ctx, heldLane.Retrier(), 10, time.Minute)
	require.NoError(t, err)
	require.Len(t, taken, 1, "the lane goes on without its letter")
	require.NoError(t, st.FinishDeferred(ctx, taken[0]))
	cheap("going on")
}
