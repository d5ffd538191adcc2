package storetest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// shipping is the saga of most tests.
var shipping = store.Consumer{Name: "shipping", Retention: 24 * time.Hour}

// sagaOf is a new instance of shipping.
func sagaOf(t testing.TB, id string) store.SagaOpening {
	t.Helper()
	key := dedup.Key{Scope: "tenant", ID: id}
	return store.SagaOpening{
		ID: claimFor(t, shipping, key).ID, Saga: shipping, Definition: 1, Key: key,
		State: store.SagaState{Status: store.SagaRunning, Step: "reserve", Generation: 1}, Data: []byte(`{}`),
	}
}

// start opens an instance and expects that there was none.
func (b bench) start(id string) dedup.ClaimID {
	b.t.Helper()
	opening := sagaOf(b.t, id)
	found, err := b.Sagas.OpenSaga(b.t.Context(), opening)
	require.NoError(b.t, err)
	require.Nil(b.t, found)
	return opening.ID
}

func (b bench) saga(id dedup.ClaimID) store.Saga {
	b.t.Helper()
	found, err := b.Sagas.FindSaga(b.t.Context(), id)
	require.NoError(b.t, err)
	return found
}

func (b bench) noSaga(id dedup.ClaimID) {
	b.t.Helper()
	_, err := b.Sagas.FindSaga(b.t.Context(), id)
	require.ErrorIs(b.t, err, store.ErrNoSaga)
}

func openingSagas() []fact {
	return []fact{
		{"of many concurrent openings of one id exactly one stores an instance, and the others find it", withSagas, oneOpens},
		{"an instance comes back as it was opened, byte for byte", withBase | withSagas, func(t *testing.T, b bench) {
			opening := sagaOf(t, "1")
			fingerprint, err := dedup.FingerprintFrom(append([]byte{1}, make([]byte, 32)...))
			require.NoError(t, err)
			opening.Fingerprint, opening.Definition = fingerprint, 3
			opening.Data = []byte(`{"b" : 1.0, "a": "é\u0000", "a":12345678901234567890}`)
			b.noSaga(opening.ID)
			_, err = b.Sagas.OpenSaga(t.Context(), opening)
			require.NoError(t, err)
			again := sagaOf(t, "1")
			again.State.Step = "another"
			held, err := b.Sagas.OpenSaga(t.Context(), again)
			require.NoError(t, err)
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for _, found := range []store.Saga{*held, b.saga(opening.ID)} {
				require.WithinDuration(t, now, found.CreatedAt, time.Minute)
				require.WithinDuration(t, now, found.ChangedAt, time.Minute)
				found.CreatedAt, found.ChangedAt = time.Time{}, time.Time{}
				require.Equal(t, store.Saga{
					SagaState: opening.State, ID: opening.ID, Name: "shipping", Definition: 3, Key: opening.Key,
					Fingerprint: fingerprint, Version: 1, Data: opening.Data, Namespace: held.Namespace,
				}, found)
			}
		}},
		{"inside a unit of work it is there when that commits, and not before", withUnits | withSagas, func(t *testing.T, b bench) {
			opening := sagaOf(t, "1")
			unit := b.take(claimOf(t, "1"))
			found, err := b.Sagas.OpenSaga(unit.Context(t.Context()), opening)
			require.NoError(t, err)
			require.Nil(t, found)
			b.write(unit, "one")
			b.noSaga(opening.ID)
			require.Empty(t, b.takeSagas(anySaga))
			require.NoError(t, unit.Commit(t.Context()))
			b.saga(opening.ID)
			require.Len(t, b.takeSagas(anySaga), 1)
			b.written("one")
		}},
		{"of a unit that is rolled back or aborted there is nothing, and it can be opened again", withUnits | withSagas, func(t *testing.T, b bench) {
			opening := sagaOf(t, "1")
			for _, end := range []func(unit store.Unit){
				func(unit store.Unit) { require.NoError(t, unit.Rollback(t.Context())) },
				func(unit store.Unit) {
					require.NoError(t, b.Abort(unit.Context(t.Context())))
					require.ErrorIs(t, unit.Commit(t.Context()), store.ErrAborted)
				},
			} {
				unit := b.take(claimOf(t, "1"))
				_, err := b.Sagas.OpenSaga(unit.Context(t.Context()), opening)
				require.NoError(t, err)
				end(unit)
				b.noSaga(opening.ID)
			}
			b.start("1")
		}},
		{"who opens what an open unit has opened waits for that, and finds out", withUnits | withSagas, func(t *testing.T, b bench) {
			opening := sagaOf(t, "1")
			unit := b.take(claimOf(t, "1"))
			_, err := b.Sagas.OpenSaga(unit.Context(t.Context()), opening)
			require.NoError(t, err)
			waiting, stop := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer stop()
			_, err = b.Sagas.OpenSaga(waiting, opening)
			require.Error(t, err)
			require.NoError(t, unit.Commit(t.Context()))
			found, err := b.Sagas.OpenSaga(t.Context(), opening)
			require.NoError(t, err)
			require.NotNil(t, found)
		}},
		{"an opening that is wrong is refused with its field", withSagas, func(t *testing.T, b bench) {
			for field, spoil := range map[string]func(o *store.SagaOpening){
				"ID":         func(o *store.SagaOpening) { o.ID = dedup.ClaimID{} },
				"Key":        func(o *store.SagaOpening) { o.Key.ID = "" },
				"Retention":  func(o *store.SagaOpening) { o.Saga.Retention = 0 },
				"Definition": func(o *store.SagaOpening) { o.Definition = 0 },
				"Status":     func(o *store.SagaOpening) { o.State.Status = "" },
				"Step":       func(o *store.SagaOpening) { o.State.Step = "" },
				"Data":       func(o *store.SagaOpening) { o.Data = make([]byte, store.MaxSagaDataBytes+1) },
			} {
				opening := sagaOf(t, "1")
				spoil(&opening)
				_, err := b.Sagas.OpenSaga(t.Context(), opening)
				require.ErrorContains(t, err, field)
			}
			b.noSaga(sagaOf(t, "1").ID)
		}},
	}
}

func oneOpens(t *testing.T, b bench) {
	var opened atomic.Int64
	var team sync.WaitGroup
	for i := range 16 {
		team.Go(func() {
			opening := sagaOf(t, "1")
			opening.Definition = i + 1
			found, err := b.Sagas.OpenSaga(t.Context(), opening)
			switch {
			case err != nil:
				t.Errorf("open: %v", err)
			case found == nil:
				opened.Add(int64(i) + 1)
			case found.ID != opening.ID || found.Version != 1:
				t.Errorf("found version %d", found.Version)
			}
		})
	}
	team.Wait()
	require.EqualValues(t, b.saga(sagaOf(t, "1").ID).Definition, opened.Load(), "not one alone")
}

func (b bench) listed(which store.SagaSet, skip, limit int) (ids []dedup.ClaimID) {
	b.t.Helper()
	found, err := b.Sagas.ListSagas(b.t.Context(), shipping.Name, which, skip, limit)
	require.NoError(b.t, err)
	for _, one := range found {
		require.Equal(b.t, b.saga(one.ID), one)
		ids = append(ids, one.ID)
	}
	return ids
}

// park makes an instance need an operator.
func park(c *store.SagaChange) {
	c.State.Status, c.Timer.Remove, c.Event, c.Reason = store.SagaStuck, true, "parked", "no compensation"
}

func listingSagas() []fact {
	return []fact{
		{"those are listed first that are due first", withSagas, func(t *testing.T, b bench) {
			var ids []dedup.ClaimID
			for i := range 4 {
				ids = append(ids, b.start(fmt.Sprint(i)))
			}
			other := sagaOf(t, "5")
			other.Saga.Name, other.ID = "returns", dedup.ClaimID{1}
			_, err := b.Sagas.OpenSaga(t.Context(), other)
			require.NoError(t, err)
			require.Equal(t, ids, b.listed(store.SagasLive, 0, 10))
			require.Empty(t, b.listed(store.SagasParked, 0, 10))
			b.change(ids[0], func(c *store.SagaChange) { c.Timer = store.SagaTimer{Set: true, After: time.Minute} })
			ids = append(ids[1:], ids[0])
			require.Equal(t, ids, b.listed(store.SagasLive, 0, 10))
			require.Equal(t, ids[1:3], b.listed(store.SagasLive, 1, 2))
			require.Empty(t, b.listed(store.SagasLive, 4, 2))
		}},
		{"what is parked needs an operator, what lives has a timer, and what has ended neither", withSagas, func(t *testing.T, b bench) {
			parked, ended, unknown := b.start("parked"), b.start("ended"), b.start("unknown")
			b.change(parked, park)
			b.change(ended, func(c *store.SagaChange) {
				c.State = store.SagaState{Status: store.SagaRolledBack}
			})
			b.change(unknown, func(c *store.SagaChange) {
				c.State.Status, c.Timer = store.SagaUnknown, store.SagaTimer{Set: true, After: day}
			})
			require.Equal(t, []dedup.ClaimID{parked, unknown}, b.listed(store.SagasParked, 0, 10))
			require.Equal(t, []dedup.ClaimID{unknown}, b.listed(store.SagasLive, 0, 10))
		}},
		{"the log says what has happened, oldest first, and who has done it and why", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			b.change(id, func(c *store.SagaChange) {
				c.State.Attempts, c.Event, c.Reason = 1, "failed", "x"+strings.Repeat("€", store.MaxReasonBytes)
			})
			parked := b.change(id, park)
			freed := b.change(id, func(c *store.SagaChange) {
				c.State.Status, c.State.Undoing, c.State.Step, c.State.Attempts = store.SagaCompensating, true, "charge", 0
				c.Event, c.Who, c.Why = "abandoned", "ann", "no stock"
			})
			log := b.log(id)
			require.Len(t, log, 3)
			require.Equal(t, freed.ChangedAt, log[2].At)
			require.LessOrEqual(t, len(log[0].Reason), store.MaxReasonBytes)
			require.True(t, strings.HasSuffix(log[0].Reason, "€"))
			log[0].Reason = ""
			require.Equal(t, []store.SagaEntry{
				{Version: 2, At: log[0].At, Event: "failed", Step: "reserve", Status: store.SagaRunning},
				{Version: 3, At: parked.ChangedAt, Event: "parked", Step: "reserve", Attempts: 1, Status: store.SagaStuck, Reason: "no compensation"},
				{Version: 4, At: freed.ChangedAt, Event: "abandoned", Step: "reserve", Attempts: 1, Status: store.SagaCompensating, Who: "ann", Why: "no stock"},
			}, log)
			b.change(id, nil)
			latest, err := b.Sagas.SagaLog(t.Context(), id, 2)
			require.NoError(t, err)
			require.Equal(t, b.log(id)[2:], latest)
			require.True(t, latest[1].Undoing, "it was compensating")
		}},
		{"the rules of each definition are kept for those who have none, and replaced by others", withSagas, func(t *testing.T, b bench) {
			_, err := b.Sagas.SagaRules(t.Context(), shipping.Name, 1)
			require.ErrorIs(t, err, store.ErrNoSagaRules)
			id := b.start("1")
			for _, rules := range []string{`[{"name": "reserve"}]`, `[{"name": "reserve"}]`, `[{"name": "charge"}]`} {
				require.NoError(t, b.Sagas.SaveSagaRules(t.Context(), shipping, 1, []byte(rules)))
				require.NoError(t, b.Sagas.SaveSagaRules(t.Context(), shipping, 2, []byte(`[]`)))
				found, err := b.Sagas.SagaRules(t.Context(), shipping.Name, 1)
				require.NoError(t, err)
				require.JSONEq(t, rules, string(found))
				_, err = b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id}, func(ctx context.Context, saga store.Saga) (store.SagaChange, error) {
					found, err := b.Sagas.SagaRules(ctx, saga.Name, 2)
					require.NoError(t, err)
					require.Equal(t, "[]", string(found))
					return edit(nil)(ctx, saga)
				})
				require.NoError(t, err)
			}
			_, err = b.Sagas.SagaRules(t.Context(), billing.Name, 1)
			require.ErrorIs(t, err, store.ErrNoSagaRules)
		}},
		{"limits and sets that are wrong are refused", withSagas, func(t *testing.T, b bench) {
			for _, limit := range []int{0, 1001} {
				_, err := b.Sagas.ListSagas(t.Context(), shipping.Name, store.SagasLive, 0, limit)
				require.ErrorContains(t, err, "limit")
				_, err = b.Sagas.SagaLog(t.Context(), dedup.ClaimID{1}, limit)
				require.ErrorContains(t, err, "limit")
			}
			_, err := b.Sagas.ListSagas(t.Context(), shipping.Name, store.SagasLive, -1, 1)
			require.ErrorContains(t, err, "skip")
			_, err = b.Sagas.ListSagas(t.Context(), shipping.Name, "all", 0, 1)
			require.ErrorContains(t, err, "set")
		}},
	}
}
