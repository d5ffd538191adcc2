package postgres_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// A day's table may not have been emptied when its day comes round again.
func TestSweep_ClaimThatIsCommittedWhileItsTableIsEmptiedIsKept(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	old := claimOf(t, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Truncate(time.Millisecond)})
	require.NoError(t, begin(t, st, old).Commit(t.Context()))
	const round = 64 * 24 * time.Hour
	require.NoError(t, db.Clock()(t.Context(), round))
	now = now.Add(round)
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now, Clock: now}))

	late := claimOf(t, dedup.Key{Scope: dedup.Global, ID: "2", At: now.Truncate(time.Millisecond)})
	unit := begin(t, st, late)
	tx, err := postgres.TxFrom(unit.Context(t.Context()))
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), fmt.Sprintf(`UPDATE %s SET at = %s()`, table(db, fmt.Sprintf("inbox_day_%d", now.Unix()/86400%64)), table(db, "clock")))
	require.NoError(t, err, "only the store's clock was moved")
	for swept := false; !swept; {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			done, err := st.Sweep(t.Context(), sweepOrder(store.SweepDays))
			assert.NoError(t, err)
			swept = done.Done || done.Removed > 0
		}()
		// The sweeper waits for the handler's transaction.
		for waits := false; !waits; {
			select {
			case <-ended:
				waits = true
			default:
				require.NoError(t, db.Pool.QueryRow(t.Context(), `
					SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND mode IN ('ShareLock', 'AccessExclusiveLock')
					  AND relation IN (SELECT oid FROM pg_class WHERE relnamespace = $1::regnamespace))`, db.Schema).Scan(&waits))
				if waits {
					require.NoError(t, unit.Commit(t.Context()))
				}
			}
		}
		<-ended
	}
	_, held, err := st.Begin(t.Context(), late)
	require.NoError(t, err)
	require.NotNil(t, held, "its claim is gone, and it would be handled again")
}

// Duplicates of what a sweeper has deleted wait for the end of its transaction.
func TestSweep_FrozenSweeperLosesItsTransaction(t *testing.T) {
	t.Parallel()
	db := setup(t)
	for name, begin := range map[string]string{"sweeper": postgres.LockPart(db.Schema), "repair": postgres.RepairPatience} {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		args := []any{"claims"}[:strings.Count(begin, "$1")]
		_, err = tx.Exec(t.Context(), begin, args...)
		require.NoError(t, err)
		var limit string
		require.NoError(t, tx.QueryRow(t.Context(), `SHOW idle_in_transaction_session_timeout`).Scan(&limit))
		require.Equal(t, "10s", limit, name)
		require.NoError(t, tx.Rollback(t.Context()))
	}
}
