package storetest

import (
	"context"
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
					Fingerprint: fingerprint, Version: 1, Data: opening.Data,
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
