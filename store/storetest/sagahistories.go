package storetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// SagaHistories is [Histories] for instances of sagas: one operation after another, on a clock that
// is moved at random.
func SagaHistories(t *testing.T, open func(t *testing.T) Backend) { runAlone(t, open, sagaHistories()) }

func sagaHistories() []fact {
	return []fact{
		{"one after another agrees with the model", withUnits | withSagas, func(t *testing.T, b bench) {
			h := &sagaHistory{
				bench: b, random: rand.New(rand.NewPCG(seedOf(t), 3)),
				now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), sagas: make(map[dedup.ClaimID]modelSaga),
			}
			for range 600 {
				h.step()
			}
			h.written(h.writes...)
		}},
	}
}

// modelSaga is a minimal model of an instance. Durations end on the half hour and the clock steps by whole hours.
type modelSaga struct {
	version, timer    int64
	takes, definition int
	vain              int       // takes without any change
	dueAt             time.Time // zero: never
	changes           int       // its data
}

type sagaHistory struct {
	bench
	random *rand.Rand
	now    time.Time
	sagas  map[dedup.ClaimID]modelSaga
	taken  []store.TakenSaga // all that there ever were
	writes []string
}

// step runs one random operation on the backend and the model, and compares the results.
func (h *sagaHistory) step() {
	h.t.Helper()
	opening := sagaOf(h.t, fmt.Sprint(h.random.IntN(6)))
	model, known := h.sagas[opening.ID]
	switch action := h.random.IntN(12); {
	case action < 2:
		by := time.Duration(1+h.random.IntN(2)) * time.Hour
		h.advance(by)
		h.now = h.now.Add(by)
	case action < 5:
		h.take()
	case action < 6 && len(h.taken) > 0:
		h.giveBack(h.taken[max(0, len(h.taken)-1-h.random.IntN(4))])
	case !known || action < 7:
		opening.Data = []byte("0")
		found, err := h.Sagas.OpenSaga(h.t.Context(), opening)
		require.NoError(h.t, err)
		require.Equal(h.t, known, found != nil)
		if !known {
			h.sagas[opening.ID] = modelSaga{version: 1, timer: 1, definition: 1, dueAt: h.now}
		}
	default:
		h.change(opening.ID, model)
	}
	if model, known = h.sagas[opening.ID]; known {
		found := h.saga(opening.ID)
		require.Equal(h.t, []any{model.version, model.definition, strconv.Itoa(model.changes)},
			[]any{found.Version, found.Definition, string(found.Data)})
	}
}

// length is a random length of time, now and then none.
func (h *sagaHistory) length() time.Duration {
	return max(0, time.Duration(h.random.IntN(5)-1)*time.Hour+30*time.Minute)
}

func (h *sagaHistory) take() {
	h.t.Helper()
	wanted := anySaga
	wanted.Definition, wanted.Suspect, wanted.Lease = 1+h.random.IntN(2), h.random.IntN(3) == 0, h.length()+time.Minute
	expected := make(map[dedup.ClaimID][]int64)
	for id, one := range h.sagas {
		if one.dueAt.IsZero() || one.dueAt.After(h.now) || one.definition > wanted.Definition || (one.vain >= 2) != wanted.Suspect {
			continue
		}
		one.takes, one.vain, one.dueAt = one.takes+1, one.vain+1, h.now.Add(wanted.Lease)
		h.sagas[id] = one
		expected[id] = []int64{one.version, one.timer, int64(one.takes)}
	}
	got := make(map[dedup.ClaimID][]int64)
	for _, one := range h.takeSagas(wanted) {
		got[one.ID] = []int64{one.Version, one.TimerVersion, int64(one.Takes)}
		h.taken = append(h.taken, one)
	}
	require.Equal(h.t, expected, got)
}

// giveBack postpones an instance that may be another's by now.
func (h *sagaHistory) giveBack(taken store.TakenSaga) {
	h.t.Helper()
	after := h.length()
	h.postpone(taken, after)
	if one := h.sagas[taken.ID]; !one.dueAt.IsZero() && one.timer == taken.TimerVersion && one.takes == taken.Takes {
		one.takes, one.vain, one.dueAt = one.takes-1, max(0, one.vain-1), h.now.Add(after)
		h.sagas[taken.ID] = one
	}
}

// change changes an instance and writes something, in a unit of work or alone, unless that fails.
func (h *sagaHistory) change(id dedup.ClaimID, model modelSaga) {
	h.t.Helper()
	model.version, model.vain, model.changes = model.version+1, 0, model.changes+1
	model.definition = 1 + h.random.IntN(2)
	timer := store.SagaTimer{Set: h.random.IntN(2) == 0, Remove: h.random.IntN(6) == 0, After: h.length()}
	switch {
	case timer.Remove:
		model.dueAt = time.Time{}
	case timer.Set:
		model.dueAt, model.timer, model.takes = h.now.Add(timer.After), model.version, 0
	}
	value := fmt.Sprint("write ", len(h.writes), " ", h.random.Uint64())
	var failure error
	if h.random.IntN(4) == 0 {
		failure = errWrite
	}
	run := func(ctx context.Context) error {
		_, err := h.Sagas.ChangeSaga(ctx, store.SagaLock{ID: id}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
			require.NoError(h.t, h.Write(ctx, value))
			change, _ := edit(nil)(ctx, found)
			change.Definition, change.Timer, change.Data = model.definition, timer, []byte(strconv.Itoa(model.changes))
			return change, failure
		})
		return err
	}
	if h.random.IntN(2) == 0 {
		require.Equal(h.t, failure, kindOf(run(h.t.Context())))
	} else {
		unit := h.bench.take(claimOf(h.t, value))
		require.Equal(h.t, failure, kindOf(run(unit.Context(h.t.Context()))))
		if failure == nil && h.random.IntN(4) > 0 {
			require.NoError(h.t, unit.Commit(h.t.Context()))
		} else {
			require.NoError(h.t, unit.Rollback(h.t.Context()))
			return
		}
	}
	if failure == nil {
		h.sagas[id], h.writes = model, append(h.writes, value)
	}
}
