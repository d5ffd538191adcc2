package postgres_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// Nothing here may take longer as tables grow: it is asked several times a minute, for years.
func TestOverview_ReadsNoLargeTableAsAWhole(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	replay(t, st, dedup.Key{ID: "1"})
	plan := func() string {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
		_, err = tx.Exec(t.Context(), postgres.WatchSettings)
		require.NoError(t, err)
		found, err := explain(t.Context(), tx, strings.NewReplacer(
			"oncebox.", pgx.Identifier{db.Schema}.Sanitize()+".", "$1", fmt.Sprint(store.MaxCount)).Replace(postgres.ConsumerStates))
		require.NoError(t, err)
		return found
	}
	alongIndexes := func(plan string) {
		t.Helper()
		require.NotContains(t, plan, "Bitmap")
		for _, name := range []string{"idempotency_store", "dead_letter", "saga_timer", "saga"} {
			require.NotRegexp(t, `Seq Scan on `+name+`\b`, plan)
		}
		for _, index := range []string{
			"dead_letter_newest", "idempotency_store_orphaned", "idempotency_store_indeterminate", "saga_timer_due", "saga_parked",
		} {
			require.Contains(t, plan, index)
		}
	}
	alongIndexes(plan())
	// All letters are of a consumer that is not asked for: whoever hopes to find one reads them all.
	_, err := db.Pool.Exec(t.Context(), `INSERT INTO `+table(db, "dead_letter")+
		` (id, attempts, consumer, class, reason, topic, message_id, metadata, payload)
		SELECT gen_random_uuid(), 1, 99, 'permanent', '', '', '', '{}', '' FROM generate_series(1, 30000)`)
	require.NoError(t, err)
	_, err = db.Pool.Exec(t.Context(), `ANALYZE `+table(db, "dead_letter"))
	require.NoError(t, err)
	alongIndexes(plan())
}

func TestOverview_EstimatesTablesAndCountsUpToALimit(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	replay(t, st, dedup.Key{ID: "1"})
	letters := func(count int) {
		_, err := db.Pool.Exec(t.Context(), `INSERT INTO `+table(db, "dead_letter")+
			` (id, attempts, consumer, class, reason, topic, message_id, metadata, payload)
			SELECT gen_random_uuid(), 1, id, 'permanent', '', '', '', '{}', '' FROM `+table(db, "consumer")+`, generate_series(1, $1)`, count)
		require.NoError(t, err)
	}
	// An ANALYZE during an INSERT would count its pages, and not yet its rows.
	_, err := db.Pool.Exec(t.Context(), `ALTER TABLE `+table(db, "dead_letter")+` SET (autovacuum_enabled = false)`)
	require.NoError(t, err)
	letters(store.MaxCount + 5000)
	_, err = db.Pool.Exec(t.Context(), `ANALYZE `+table(db, "dead_letter"))
	require.NoError(t, err)
	letters(store.MaxCount + 5000) // the table has grown since

	view, err := st.Overview(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, store.MaxCount, view.Consumers[0].Letters)
	for _, one := range view.Tables {
		if one.Name == "dead_letters" {
			require.InEpsilon(t, 2*(store.MaxCount+5000), one.Rows, 0.1)
			require.Greater(t, one.Bytes, int64(1<<20))
		}
	}
	require.Positive(t, view.Connections)
	require.Greater(t, view.MaxConnections, view.Connections)
}

func TestOverview_KnowsTheOldestTransaction(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	tx, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
	began := time.Now()
	_, err = tx.Exec(t.Context(), `SELECT 1`)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		view, err := st.Overview(t.Context())
		require.NoError(t, err)
		return view.OldestTransaction > 50*time.Millisecond && view.OldestTransaction < time.Since(began)+time.Second
	}, patience, 10*time.Millisecond)
}
