package storetest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// anySaga asks for all instances of shipping that are not suspect.
var anySaga = store.SagaWanted{Name: "shipping", Definition: 1, Limit: 1000, Lease: leaseLength}

func (b bench) takeSagas(wanted store.SagaWanted) []store.TakenSaga {
	b.t.Helper()
	taken, err := b.Sagas.TakeSagas(b.t.Context(), wanted)
	require.NoError(b.t, err)
	return taken
}

// takeSaga takes the only instance that can be taken.
func (b bench) takeSaga() store.TakenSaga {
	b.t.Helper()
	taken := b.takeSagas(anySaga)
	require.Len(b.t, taken, 1)
	return taken[0]
}

func (b bench) postpone(taken store.TakenSaga, after time.Duration) {
	b.t.Helper()
	require.NoError(b.t, b.Sagas.PostponeSaga(b.t.Context(), taken, after))
}

func setTimer(after time.Duration) func(c *store.SagaChange) {
	return func(c *store.SagaChange) { c.Timer = store.SagaTimer{Set: true, After: after} }
}

func takingSagas() []fact {
	return []fact{
		{"of many who take at once each instance goes to one", withSagas, manyTakers},
		{"a new instance is taken at once, those due first, as many as are wanted", withSagas, func(t *testing.T, b bench) {
			first, second, third := b.start("1"), b.start("2"), b.start("3")
			b.change(first, setTimer(0))
			wanted := anySaga
			wanted.Limit = 2
			var order []dedup.ClaimID
			for _, one := range append(b.takeSagas(wanted), b.takeSagas(wanted)...) {
				require.Equal(t, b.saga(one.ID), one.Saga)
				require.Equal(t, []int64{one.Version, 1}, []int64{one.TimerVersion, int64(one.Takes)})
				order = append(order, one.ID)
			}
			require.Equal(t, []dedup.ClaimID{second, third, first}, order)
		}},
		{"an instance of another saga or of a later definition is left", withSagas, func(t *testing.T, b bench) {
			opening := sagaOf(t, "1")
			opening.Definition = 2
			_, err := b.Sagas.OpenSaga(t.Context(), opening)
			require.NoError(t, err)
			other := anySaga
			other.Name, other.Definition = "returns", 2
			require.Empty(t, b.takeSagas(other))
			require.Empty(t, b.takeSagas(anySaga))
			for _, version := range []int{2, 3} {
				later := anySaga
				later.Definition, later.Lease = version, time.Millisecond
				require.Len(t, b.takeSagas(later), 1)
				b.advance(time.Second)
			}
		}},
		{"an instance is taken again when the lease is over, and shows that its runner has died", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			b.takeSaga()
			b.advance(leaseLength / 2)
			require.Empty(t, b.takeSagas(anySaga))
			b.change(id, nil) // the owner goes on, and its lease stays as it was
			require.Empty(t, b.takeSagas(anySaga))
			b.advance(leaseLength/2 + time.Minute)
			again := b.takeSaga()
			require.Equal(t, []int64{2, 1, 2}, []int64{again.Version, again.TimerVersion, int64(again.Takes)})
		}},
		{"a timer fires when its time has come, and not before", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			b.takeSaga()
			b.change(id, setTimer(2*leaseLength))
			b.advance(2*leaseLength - time.Minute)
			require.Empty(t, b.takeSagas(anySaga))
			b.advance(2 * time.Minute)
			taken := b.takeSaga()
			require.Equal(t, []int64{2, 2, 1}, []int64{taken.Version, taken.TimerVersion, int64(taken.Takes)})
		}},
		{"a timer that was set again or removed does not fire as it was", withSagas, func(t *testing.T, b bench) {
			later, never := b.start("1"), b.start("2")
			b.change(later, setTimer(day))
			b.change(never, func(c *store.SagaChange) { c.Timer.Remove = true })
			b.change(never, nil)
			b.advance(day - time.Hour)
			require.Empty(t, b.takeSagas(anySaga))
			b.advance(2 * time.Hour)
			require.Equal(t, later, b.takeSaga().ID)
			b.change(never, setTimer(0))
			require.Equal(t, never, b.takeSaga().ID)
		}},
		{"those that were taken twice without any change are kept apart", withSagas, func(t *testing.T, b bench) {
			b.start("1")
			b.start("2")
			suspects := anySaga
			suspects.Suspect = true
			for range 2 {
				require.Empty(t, b.takeSagas(suspects))
				require.Len(t, b.takeSagas(anySaga), 2)
				b.advance(2 * leaseLength)
			}
			require.Empty(t, b.takeSagas(anySaga))
			suspects.Limit = 1
			taken := b.takeSagas(suspects)
			require.Len(t, taken, 1)
			require.Equal(t, 3, taken[0].Takes)
			b.change(taken[0].ID, setTimer(0))
			require.Equal(t, taken[0].ID, b.takeSaga().ID, "it has gone on")
			require.NotEqual(t, taken[0].ID, b.takeSagas(suspects)[0].ID)
		}},
		{"who gives an instance back says when it is due, and has not taken it", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			for range 4 {
				taken := b.takeSaga()
				require.Equal(t, 1, taken.Takes)
				b.postpone(taken, 2*leaseLength)
				b.advance(leaseLength * 3 / 2)
				require.Empty(t, b.takeSagas(anySaga))
				b.advance(leaseLength)
			}
			taken := b.takeSaga()
			taken.Saga = b.change(id, nil)
			b.postpone(taken, 0)
			require.Equal(t, id, b.takeSaga().ID, "also after a change that has left the timer")
		}},
		{"who was overtaken can't give an instance back", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			late := b.takeSaga()
			b.advance(2 * leaseLength)
			b.takeSaga()
			b.postpone(late, 0)
			require.Empty(t, b.takeSagas(anySaga), "another has it")
			b.change(id, setTimer(day))
			b.postpone(late, 0)
			require.Empty(t, b.takeSagas(anySaga), "its timer was set")
			b.change(id, func(c *store.SagaChange) { c.Timer.Remove = true })
			b.postpone(late, 0)
			require.Empty(t, b.takeSagas(anySaga), "its timer was removed")
			late.ID = dedup.ClaimID{1}
			b.postpone(late, 0)
		}},
		{"taking does not wait for an instance that is being changed", withSagas, func(t *testing.T, b bench) {
			id, other := b.start("1"), b.start("2")
			_, err := b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
				require.Equal(t, other, b.takeSaga().ID)
				return edit(nil)(ctx, found)
			})
			require.NoError(t, err)
			require.Equal(t, id, b.takeSaga().ID)
		}},
		{"what is wanted wrongly is refused with its field", withSagas, func(t *testing.T, b bench) {
			_, err := b.Sagas.TakeSagas(t.Context(), store.SagaWanted{Name: "shipping", Definition: 1, Lease: leaseLength})
			require.ErrorContains(t, err, "Limit")
			_, err = b.Sagas.TakeSagas(t.Context(), store.SagaWanted{Name: "shipping", Definition: 1, Limit: 1})
			require.ErrorContains(t, err, "Lease")
		}},
		{"commits that make an instance due ring, others do not", withUnits | withSagas, rings},
	}
}

// manyTakers take a few of many instances each time, until there are none.
func manyTakers(t *testing.T, b bench) {
	const instances = 200
	for i := range instances {
		b.start(fmt.Sprint(i))
	}
	wanted := anySaga
	wanted.Limit = 7
	var mu sync.Mutex
	taken := make(map[dedup.ClaimID]int)
	var team sync.WaitGroup
	for range 8 {
		team.Go(func() {
			for {
				some, err := b.Sagas.TakeSagas(t.Context(), wanted)
				if err != nil {
					t.Errorf("take: %v", err)
				}
				mu.Lock()
				for _, one := range some {
					taken[one.ID]++
				}
				all := len(taken) == instances
				mu.Unlock()
				if all || err != nil {
					return
				}
			}
		})
	}
	team.Wait()
	require.Len(t, taken, instances)
	for id, times := range taken {
		require.Equal(t, 1, times, id)
	}
	require.Empty(t, b.takeSagas(anySaga))
}

func rings(t *testing.T, b bench) {
	rung, stop := b.Sagas.SagasDue()
	defer stop()
	ringing := func(what string) {
		t.Helper()
		select {
		case <-rung:
		case <-time.After(patience):
			t.Fatal("not rung: " + what)
		}
	}
	silent := func(what string) {
		t.Helper()
		select {
		case <-rung:
			t.Fatal("rung for nothing: " + what)
		default:
		}
	}
	id := b.start("1")
	ringing("opened")
	unit := b.take(claimOf(t, "2"))
	_, err := b.Sagas.OpenSaga(unit.Context(t.Context()), sagaOf(t, "2"))
	require.NoError(t, err)
	silent("not committed")
	require.NoError(t, unit.Commit(t.Context()))
	ringing("opened in a unit")
	b.change(id, setTimer(time.Hour))
	silent("due later")
	b.change(id, setTimer(0))
	ringing("due now")
}
