package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func claimingAlso() []fact {
	return []fact{
		{"a further claim is committed with its unit", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "undo"))
			require.Nil(t, b.also(unit, claimOf(t, "do")))
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "do")).Record.Status)
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "do")).Record.Status)
		}},
		{"a further claim is undone with its unit", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "undo"))
			require.Nil(t, b.also(unit, claimOf(t, "do")))
			require.NoError(t, unit.Rollback(t.Context()))
			aborted := b.take(claimOf(t, "undo"))
			require.Nil(t, b.also(aborted, claimOf(t, "do")))
			require.NoError(t, b.Abort(aborted.Context(t.Context())))
			require.ErrorIs(t, aborted.Commit(t.Context()), store.ErrAborted)
			b.finish(claimOf(t, "do"), "done")
			b.written("done")
		}},
		{"a further claim that is held is said to be, and the unit goes on", withUnits, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "do"), "done")
			unit := b.take(claimOf(t, "undo"))
			require.Equal(t, dedup.Completed, b.also(unit, claimOf(t, "do")).Record.Status)
			b.write(unit, "undone")
			require.NoError(t, unit.Commit(t.Context()))
			b.written("done", "undone")
		}},
		{"a further claim in flight is said to be at once, and the unit goes on", withUnits, func(t *testing.T, b bench) {
			action, first, second := b.take(claimOf(t, "do")), b.take(claimOf(t, "undo")), b.take(claimOf(t, "undo again"))
			require.Equal(t, dedup.Processing, b.also(first, claimOf(t, "do")).Record.Status)
			require.NoError(t, action.Rollback(t.Context()))
			require.Nil(t, b.also(first, claimOf(t, "do")))
			require.Equal(t, dedup.Processing, b.also(second, claimOf(t, "do")).Record.Status)
			b.write(first, "first")
			b.write(second, "second")
			require.NoError(t, first.Commit(t.Context()))
			require.Equal(t, dedup.Completed, b.also(second, claimOf(t, "do")).Record.Status)
			require.NoError(t, second.Commit(t.Context()))
			b.written("first", "second")
		}},
		{"a unit that has a further claim gets it again, but not its own", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "undo"))
			for range 2 {
				require.Nil(t, b.also(unit, claimOf(t, "do")))
				require.Nil(t, b.also(unit, claimOf(t, "do more")))
			}
			_, err := b.Inbox.ClaimAlso(unit.Context(t.Context()), claimOf(t, "undo"))
			require.ErrorIs(t, err, store.ErrOwnClaim)
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "do")).Record.Status)
		}},
		{"a further claim may have a stable time", withUnits, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for _, age := range []time.Duration{0, 40 * day} {
				do := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "do", At: now.Add(-age)})
				unit := b.take(claimOf(t, "undo "+age.String()))
				require.Nil(t, b.also(unit, do))
				require.Equal(t, dedup.Processing, b.meet(do).Record.Status)
				require.NoError(t, unit.Commit(t.Context()))
				require.Equal(t, dedup.Completed, b.meet(do).Record.Status)
			}
			future := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "do", At: now.Add(2 * day)})
			unit := b.take(claimOf(t, "undo"))
			_, err = b.Inbox.ClaimAlso(unit.Context(t.Context()), future)
			require.ErrorIs(t, err, store.ErrFutureTime)
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"a further claim needs an open unit", withUnits, func(t *testing.T, b bench) {
			_, err := b.Inbox.ClaimAlso(t.Context(), claimOf(t, "do"))
			require.ErrorIs(t, err, store.ErrNoTx)
			unit := b.take(claimOf(t, "undo"))
			ctx := unit.Context(t.Context())
			require.NoError(t, unit.Commit(t.Context()))
			_, err = b.Inbox.ClaimAlso(ctx, claimOf(t, "do"))
			require.ErrorIs(t, err, store.ErrTxClosed)
		}},
	}
}

// also takes a further claim in an open unit.
func (b bench) also(unit store.Unit, claim store.Claim) *store.Held {
	b.t.Helper()
	held, err := b.Inbox.ClaimAlso(unit.Context(b.t.Context()), claim)
	require.NoError(b.t, err)
	return held
}
