package storetest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// changing is what is given to ChangeSaga.
type changing = func(ctx context.Context, found store.Saga) (store.SagaChange, error)

// edit returns a change that applies only run, which may be nil.
func edit(run func(c *store.SagaChange)) changing {
	return func(_ context.Context, found store.Saga) (store.SagaChange, error) {
		change := store.SagaChange{State: found.SagaState, Definition: found.Definition, Data: found.Data, Event: "seen"}
		if run != nil {
			run(&change)
		}
		return change, nil
	}
}

// change changes an instance in a transaction of its own.
func (b bench) change(id dedup.ClaimID, run func(c *store.SagaChange)) store.Saga {
	b.t.Helper()
	changed, err := b.Sagas.ChangeSaga(b.t.Context(), store.SagaLock{ID: id, IdleTimeout: time.Minute}, edit(run))
	require.NoError(b.t, err)
	return changed
}

// stands expects the instance to be locked against changes.
func (b bench) stands(id dedup.ClaimID) {
	b.t.Helper()
	waiting, stop := context.WithTimeout(b.t.Context(), 20*time.Millisecond)
	defer stop()
	_, err := b.Sagas.ChangeSaga(waiting, store.SagaLock{ID: id}, edit(nil))
	require.Error(b.t, err)
}

func (b bench) log(id dedup.ClaimID) []store.SagaEntry {
	b.t.Helper()
	log, err := b.Sagas.SagaLog(b.t.Context(), id, 1000)
	require.NoError(b.t, err)
	return log
}

func changingSagas() []fact {
	facts := []fact{
		{"the instance, its log, what is written and messages are seen together", withWrites | withOutbox | withSagas, func(t *testing.T, b bench) {
			reader := b.reader()
			id := b.start("1")
			state := store.SagaState{
				Status: store.SagaCompensating, Undoing: true, Step: "charge", Sent: true, Awaiting: true, Attempts: 2, Generation: 3,
				Done: []store.DoneStep{{Name: "reserve", Generation: 1}, {Name: "charge", Generation: 2, InDoubt: true}},
			}
			data := []byte(`{"z": 1.0, "a" :"é\u0000"}`)
			changed, err := b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
				require.Equal(t, b.saga(id), found)
				require.NoError(t, b.Write(ctx, "one"))
				require.NoError(t, b.Outbox.Append(ctx, note("a", "1")))
				b.written()
				return store.SagaChange{State: state, Definition: 2, Data: data, Reason: "declined", Event: "failed"}, nil
			})
			require.NoError(t, err)
			require.Equal(t, changed, b.saga(id))
			require.Equal(t, state, changed.SagaState)
			require.Equal(t, data, changed.Data)
			require.Equal(t, []any{int64(2), 2, "declined"}, []any{changed.Version, changed.Definition, changed.Reason})
			require.Len(t, b.log(id), 1)
			b.written("one")
			require.Equal(t, []string{"1"}, reader.payloads())
		}},
		{"changes of one instance take turns, and each sees what the one before has left", withSagas, takingTurns},
		{"one as it was seen is changed by one alone, and of the others nothing stays", withWrites | withOutbox | withSagas, func(t *testing.T, b bench) {
			reader, id := b.reader(), b.start("1")
			var written []string
			for round := range 3 {
				seen := b.saga(id)
				var all sync.WaitGroup
				errs := make([]error, 4)
				for i := range errs {
					all.Go(func() {
						_, errs[i] = b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id, Seen: &seen, IdleTimeout: time.Minute}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
							require.Equal(t, seen, found)
							if round > 0 { // the first only sends
								require.NoError(t, b.Write(ctx, fmt.Sprint(round, i)))
							}
							require.NoError(t, b.Outbox.Append(ctx, note("a", strconv.Itoa(round))))
							return edit(nil)(ctx, found)
						})
					})
				}
				all.Wait()
				changed := 0
				for i, err := range errs {
					if err != nil {
						require.ErrorIs(t, err, store.ErrSagaMoved)
						continue
					}
					if changed++; round > 0 {
						written = append(written, fmt.Sprint(round, i))
					}
				}
				require.Equal(t, 1, changed)
				require.Equal(t, seen.Version+1, b.saga(id).Version)
			}
			b.written(written...)
			require.Len(t, b.log(id), 3)
			require.Equal(t, []string{"0", "1", "2"}, reader.payloads())
		}},
		{"inside a unit of work a change commits with that, and others wait until then", withUnits | withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			before := b.saga(id)
			for _, commits := range []bool{false, true} {
				unit := b.take(claimOf(t, "1"))
				for i := range 2 {
					changed, err := b.Sagas.ChangeSaga(unit.Context(t.Context()), store.SagaLock{ID: id}, edit(nil))
					// A change that b.stands has abandoned may still be on the server.
					for b.Conflicts && commits && i == 0 && errors.Is(err, store.ErrConflict) {
						_ = unit.Rollback(t.Context()) // the conflict has ended it
						unit = b.take(claimOf(t, "1"))
						changed, err = b.Sagas.ChangeSaga(unit.Context(t.Context()), store.SagaLock{ID: id}, edit(nil))
					}
					require.NoError(t, err)
					require.EqualValues(t, i+2, changed.Version, "it sees what it has changed")
				}
				b.write(unit, "one")
				require.Equal(t, before, b.saga(id))
				b.stands(id)
				if commits {
					require.NoError(t, unit.Commit(t.Context()))
					break
				}
				require.NoError(t, unit.Rollback(t.Context()))
				require.Equal(t, before, b.saga(id))
			}
			require.EqualValues(t, 3, b.saga(id).Version)
			require.EqualValues(t, 4, b.change(id, nil).Version)
			b.written("one")
		}},
		{"what there is not can't be changed", withSagas, func(t *testing.T, b bench) {
			for range 2 {
				_, err := b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: sagaOf(t, "1").ID}, func(context.Context, store.Saga) (store.SagaChange, error) {
					panic("called")
				})
				require.ErrorIs(t, err, store.ErrNoSaga)
			}
			b.start("1")
		}},
		{"a change runs to its end when the caller's context is cancelled, and closes its transaction", withWrites | withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			ctx, cancel := context.WithCancel(t.Context())
			var kept context.Context
			_, err := b.Sagas.ChangeSaga(ctx, store.SagaLock{ID: id}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
				kept = context.WithoutCancel(ctx)
				require.NoError(t, b.Write(ctx, "one"))
				cancel()
				return edit(nil)(ctx, found)
			})
			require.NoError(t, err)
			require.EqualValues(t, 2, b.saga(id).Version)
			require.Error(t, b.Write(kept, "late"))
			b.written("one")
		}},
		{"messages have the ids of the version that sends them", withUnits | withOutbox | withSagas, messageIDsOfSagas},
		{"the end has its time, and the instance is kept for its retention", withSagas, func(t *testing.T, b bench) {
			id := b.start("1")
			b.advance(2 * day)
			ended := b.change(id, func(c *store.SagaChange) {
				c.State = store.SagaState{Status: store.SagaCompleted}
			})
			require.True(t, ended.CreatedAt.Before(ended.EndedAt.Add(-day)))
			require.Equal(t, ended.ChangedAt, ended.EndedAt)
			b.advance(day - time.Hour)
			require.Equal(t, ended, b.saga(id))
		}},
	}
	for name, fail := range map[string]func(b bench, ctx context.Context, change *store.SagaChange) error{
		"fails":                  func(bench, context.Context, *store.SagaChange) error { return errWrite },
		"aborts the transaction": func(b bench, ctx context.Context, _ *store.SagaChange) error { return b.Abort(ctx) },
		"panics":                 func(bench, context.Context, *store.SagaChange) error { panic(errWrite) },
		"returns what is wrong":  func(_ bench, _ context.Context, c *store.SagaChange) error { c.Event = ""; return nil },
	} {
		facts = append(facts, fact{"the instance is as before when a change " + name, withWrites | withOutbox | withSagas, func(t *testing.T, b bench) {
			nothingChanged(t, b, fail)
		}})
	}
	return facts
}

// nothingChanged fails to change an instance, in the last moment, and then changes it.
func nothingChanged(t *testing.T, b bench, fail func(b bench, ctx context.Context, change *store.SagaChange) error) {
	reader := b.reader()
	id := b.start("1")
	before := b.saga(id)
	run := func(end func(b bench, ctx context.Context, change *store.SagaChange) error) (err error) {
		defer func() {
			if panicked, is := recover().(error); is {
				err = panicked
			}
		}()
		_, err = b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
			require.NoError(t, b.Write(ctx, "one"))
			require.NoError(t, b.Outbox.Append(ctx, note("a", "1")))
			change, _ := edit(nil)(ctx, found)
			err := end(b, ctx, &change)
			return change, err
		})
		return err
	}
	require.Error(t, run(fail))
	require.Equal(t, before, b.saga(id))
	require.Empty(t, b.log(id))
	b.written()
	require.Empty(t, reader.payloads())

	require.NoError(t, run(func(bench, context.Context, *store.SagaChange) error { return nil }))
	require.EqualValues(t, 2, b.saga(id).Version)
	b.written("one")
}

// takingTurns increments a counter in one instance's data from many goroutines.
func takingTurns(t *testing.T, b bench) {
	const members, turns = 16, 20
	id := b.start("1")
	b.change(id, func(c *store.SagaChange) { c.Data = []byte("0") })
	versions := make(chan int64, members*turns)
	var team sync.WaitGroup
	for range members {
		team.Go(func() {
			for range turns {
				changed, err := b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: id}, edit(func(c *store.SagaChange) {
					count, _ := strconv.Atoi(string(c.Data))
					c.Data = []byte(strconv.Itoa(count + 1))
				}))
				if err != nil {
					t.Errorf("change: %v", err)
				}
				versions <- changed.Version
			}
		})
	}
	team.Wait()
	close(versions)
	seen := make(map[int64]bool)
	for version := range versions {
		require.False(t, seen[version], "version %d came twice", version)
		seen[version] = true
	}
	found := b.saga(id)
	require.Equal(t, strconv.Itoa(members*turns), string(found.Data))
	require.EqualValues(t, 2+members*turns, found.Version)
	require.Len(t, b.log(id), 1+members*turns)
}

func messageIDsOfSagas(t *testing.T, b bench) {
	reader := b.reader()
	opening := sagaOf(t, "1")
	unit := b.take(store.Claim{ID: opening.ID, Consumer: shipping}) // with the same claim
	b.send(unit, note("a", "opened"))
	_, err := b.Sagas.OpenSaga(unit.Context(t.Context()), opening)
	require.NoError(t, err)
	require.NoError(t, unit.Commit(t.Context()))

	say := func(failure error) error {
		_, err := b.Sagas.ChangeSaga(t.Context(), store.SagaLock{ID: opening.ID}, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
			require.NoError(t, b.Outbox.Append(ctx, note("a", "said")))
			change, _ := edit(nil)(ctx, found)
			return change, failure
		})
		return err
	}
	require.ErrorIs(t, say(errWrite), errWrite)
	require.NoError(t, say(nil))
	require.NoError(t, say(nil))
	var ids []string
	for _, one := range reader.read() {
		ids = append(ids, one.ID)
	}
	require.ElementsMatch(t, []string{
		b.messageID(opening.ID, 0),
		b.messageID(dedup.GenerationID(opening.ID, 2), 0),
		b.messageID(dedup.GenerationID(opening.ID, 3), 0),
	}, ids, "they are those of the version that the change makes")
}
