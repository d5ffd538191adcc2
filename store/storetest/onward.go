package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// goingOn is about the unit after a COMMIT, which [store.Onward] begins along with it.
func goingOn() []fact {
	return []fact{
		{"a unit that is begun apart, after a COMMIT, is undone alone", withUnits, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			next := b.take(claimOf(t, "2"))
			b.write(next, "two")
			require.NoError(t, next.Rollback(t.Context()))
			b.written("one")
		}},
		{"the next unit is open when the one before is committed", withOnward, func(t *testing.T, b bench) {
			first := b.onward(b.take(claimOf(t, "1")))
			b.write(first, "one")
			next, err := first.CommitAndBegin(t.Context(), claimOf(t, "2"))
			require.NoError(t, err)
			require.NotNil(t, next)
			b.written("one")
			require.ErrorIs(t, b.Write(first.Context(t.Context()), "late"), store.ErrTxClosed)
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "1")).Record.Status)
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "2")).Record.Status)
			b.write(next, "two")
			require.NoError(t, next.Commit(t.Context()))
			b.written("one", "two")
		}},
		{"the next unit is undone alone", withOnward, func(t *testing.T, b bench) {
			first := b.onward(b.take(claimOf(t, "1")))
			b.write(first, "one")
			next, err := first.CommitAndBegin(t.Context(), claimOf(t, "2"))
			require.NoError(t, err)
			b.write(next, "two")
			require.NoError(t, next.Rollback(t.Context()))
			b.written("one")
			b.finish(claimOf(t, "2"), "three")
			b.written("one", "three")
		}},
		{"a claim that is held begins nothing, and keeps no COMMIT back", withOnward, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "done"), "done")
			busy := b.take(claimOf(t, "busy"))
			for _, id := range []string{"done", "busy"} {
				one := b.onward(b.take(claimOf(t, "before "+id)))
				b.write(one, id+" one")
				next, err := one.CommitAndBegin(t.Context(), claimOf(t, id))
				require.NoError(t, err)
				require.Nil(t, next)
			}
			require.NoError(t, busy.Rollback(t.Context()))
			b.written("done", "done one", "busy one")
		}},
		{"nothing begins after a COMMIT that has failed", withOnward, func(t *testing.T, b bench) {
			first := b.onward(b.take(claimOf(t, "1")))
			require.NoError(t, b.Abort(first.Context(t.Context())))
			next, err := first.CommitAndBegin(t.Context(), claimOf(t, "2"))
			require.ErrorIs(t, err, store.ErrAborted)
			require.Nil(t, next)
			b.finish(claimOf(t, "2"), "two")
			b.finish(claimOf(t, "1"), "one")
		}},
	}
}

// onward is a unit and both of its roles.
type onward interface {
	store.Unit
	store.Onward
}

func (b bench) onward(unit store.Unit) onward { return unit.(onward) }
