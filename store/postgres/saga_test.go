package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

var shipping = store.Consumer{Name: "shipping", Retention: time.Hour}

func sagaOf(t *testing.T, id string) store.SagaOpening {
	t.Helper()
	key := dedup.Key{Scope: dedup.Global, ID: id}
	claim, err := dedup.NewClaimID(shipping.Name, key)
	require.NoError(t, err)
	return store.SagaOpening{
		ID: claim, Saga: shipping, Definition: 1, Key: key,
		State: store.SagaState{Status: store.SagaRunning, Step: "reserve", Generation: 1}, Data: []byte(`{"order": 1}`),
	}
}

func openSaga(t *testing.T, st store.Sagas, id string) dedup.ClaimID {
	t.Helper()
	opening := sagaOf(t, id)
	found, err := st.OpenSaga(t.Context(), opening)
	require.NoError(t, err)
	require.Nil(t, found)
	return opening.ID
}

// step goes on to the next step, after run.
func step(run func(ctx context.Context) error) func(context.Context, store.Saga) (store.SagaChange, error) {
	return func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
		change := store.SagaChange{State: found.SagaState, Definition: found.Definition, Data: found.Data, Event: "succeeded"}
		change.State.Step = fmt.Sprint("step ", found.Version)
		if run == nil {
			return change, nil
		}
		return change, run(ctx)
	}
}

// connect opens a pool of one connection whose configuration was changed.
func connect(t *testing.T, db *pgtest.DB, change func(config *pgxpool.Config)) *postgres.Store {
	t.Helper()
	config := db.Pool.Config()
	config.MaxConns = 1
	change(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return st
}

func TestSagas_KeepTheirHeadersBesideTheLog(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, opening := open(t, db), sagaOf(t, "traced")
	opening.Headers = map[string]string{"correlation_id": `größe "1"`, "traceparent": "00-1"}
	_, err := st.OpenSaga(t.Context(), opening)
	require.NoError(t, err)
	joined, err := st.OpenSaga(t.Context(), sagaOf(t, "traced"))
	require.NoError(t, err)
	changed, err := st.ChangeSaga(t.Context(), store.SagaLock{ID: opening.ID}, step(nil))
	require.NoError(t, err)
	taken, err := open(t, db).TakeSagas(t.Context(), store.SagaWanted{Name: shipping.Name, Definition: 1, Limit: 1, Lease: time.Minute})
	require.NoError(t, err)
	for _, found := range []store.Saga{*joined, changed, taken[0].Saga} {
		require.Equal(t, opening.Headers, found.Headers)
		require.Equal(t, opening.Data, found.Data)
	}
	log, err := st.SagaLog(t.Context(), opening.ID, 10)
	require.NoError(t, err)
	require.Len(t, log, 1, "only the change")

	_, err = db.Pool.Exec(t.Context(), `UPDATE `+table(db, "saga_log")+` SET reason = 'erased'`)
	require.NoError(t, err)
	for _, id := range []dedup.ClaimID{opening.ID, openSaga(t, st, "untraced")} {
		found, err := st.FindSaga(t.Context(), id)
		require.NoError(t, err)
		require.Nil(t, found.Headers)
	}
}

func TestSagas_TakeFewTrips(t *testing.T) {
	t.Parallel()
	db := setup(t)
	trips := new(roundtrips.Counter)
	st := connect(t, db, func(config *pgxpool.Config) { config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc) })
	openSaga(t, st, "0") // the first one registers the saga
	unit, _ := take(t, st, "0")
	require.NoError(t, unit.Commit(t.Context()))
	costs := func(want int, what string, run func(id string) error) {
		t.Helper()
		require.NoError(t, run(what)) // its statements are prepared
		before := trips.Count()
		require.NoError(t, run(what+" again"))
		require.EqualValues(t, want, trips.Count()-before, what)
	}
	costs(1, "opening", func(id string) error { _, err := st.OpenSaga(t.Context(), sagaOf(t, id)); return err })
	costs(1, "taking", func(string) error {
		_, err := st.TakeSagas(t.Context(), store.SagaWanted{Name: shipping.Name, Definition: 1, Limit: 10, Lease: time.Minute})
		return err
	})
	lock := store.SagaLock{ID: openSaga(t, st, "1"), IdleTimeout: time.Minute}
	writes := func(id string) func(context.Context, store.Saga) (store.SagaChange, error) {
		return step(func(ctx context.Context) error { return errors.Join(st.Append(ctx, note(id)), write(ctx, db, id)) })
	}
	costs(3, "a step that writes once and sends a message", func(id string) error {
		_, err := st.ChangeSaga(t.Context(), lock, writes(id))
		return err
	})
	costs(4, "a step that is part of a claim", func(id string) error {
		unit, ctx := take(t, st, id)
		if _, err := st.ChangeSaga(ctx, lock, step(nil)); err != nil {
			return err
		}
		return unit.Commit(t.Context())
	})
	seen, err := st.FindSaga(t.Context(), lock.ID)
	require.NoError(t, err)
	lock.Seen = &seen
	costs(2, "a step of an instance that is at hand", func(id string) (err error) {
		seen, err = st.ChangeSaga(t.Context(), lock, writes(id))
		return err
	})
	costs(1, "to save what became of a step elsewhere", func(string) (err error) {
		seen, err = st.ChangeSaga(t.Context(), lock, step(nil))
		return err
	})
}

// A handler may hold the last connection.
func TestOpenSaga_InAHandlerNeedsNoSecondConnection(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := connect(t, db, func(*pgxpool.Config) {})
	for _, commits := range []bool{false, true} {
		unit, ctx := take(t, st, "1")
		ctx, stop := context.WithTimeout(ctx, patience)
		defer stop()
		found, err := st.OpenSaga(ctx, sagaOf(t, "1"))
		require.NoError(t, err)
		require.Nil(t, found)
		if !commits {
			require.NoError(t, unit.Rollback(t.Context()))
			continue
		}
		require.NoError(t, unit.Commit(t.Context()))
	}
	taken, err := st.TakeSagas(t.Context(), store.SagaWanted{Name: shipping.Name, Definition: 1, Limit: 10, Lease: time.Minute})
	require.NoError(t, err)
	require.Len(t, taken, 1)
}

func TestChangeSaga_ThatFailsInAHandlerIsUndoneAlone(t *testing.T) {
	t.Parallel()
	errNo := errors.New("no")
	for name, run := range map[string]func(ctx context.Context, tx pgx.Tx) error{
		"a failure": func(context.Context, pgx.Tx) error { return errNo },
		"an aborted transaction": func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SELECT 1/0`)
			return err
		},
		"an aborted transaction that was swallowed": func(ctx context.Context, tx pgx.Tx) error {
			_, _ = tx.Exec(ctx, `SELECT 1/0`)
			return nil
		},
		"a failure after a savepoint": func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Begin(ctx)
			return errors.Join(err, errNo)
		},
		"a cancelled context": func(context.Context, pgx.Tx) error { return context.Canceled },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := open(t, db)
			lock := store.SagaLock{ID: openSaga(t, st, "1")}
			unit, ctx := take(t, st, "1")
			again := store.Message{ID: "again", Topic: "notes", Key: "a", Payload: []byte("again")}
			require.NoError(t, st.Append(ctx, note("before")))
			changing, cancel := context.WithCancel(ctx)
			_, err := st.ChangeSaga(changing, lock, step(func(ctx context.Context) error {
				tx, err := postgres.TxFrom(ctx)
				require.NoError(t, err)
				require.NoError(t, write(ctx, db, "undone"))
				require.NoError(t, st.Append(ctx, note("undone"), again))
				defer cancel()
				return run(ctx, tx)
			}))
			require.Error(t, err)
			require.NoError(t, write(ctx, db, "after"))
			require.NoError(t, st.Append(ctx, again))
			changed, err := st.ChangeSaga(ctx, lock, step(nil))
			require.NoError(t, err)
			require.EqualValues(t, 2, changed.Version)
			require.NoError(t, unit.Commit(t.Context()))
			committed(t, db, "after")
			require.Equal(t, []string{"before", "again"}, stored(t, db))
		})
	}
	t.Run("on database/sql", func(t *testing.T) {
		t.Parallel()
		db := setup(t)
		st := openSQL(t, db)
		lock := store.SagaLock{ID: openSaga(t, st, "1")}
		unit, ctx := take(t, st, "1")
		_, err := st.ChangeSaga(ctx, lock, step(func(ctx context.Context) error {
			return errors.Join(writeSQL(ctx, db, "undone"), st.Append(ctx, note("undone")), errNo)
		}))
		require.ErrorIs(t, err, errNo)
		_, err = st.ChangeSaga(ctx, lock, step(func(ctx context.Context) error { return writeSQL(ctx, db, "after") }))
		require.NoError(t, err)
		require.NoError(t, unit.Commit(t.Context()))
		committed(t, db, "after")
		require.Empty(t, stored(t, db))
	})
}

func TestChangeSaga_WhatCantBeUndoneInAHandlerIsNotCommitted(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	lock := store.SagaLock{ID: openSaga(t, st, "1")}
	unit, ctx := take(t, st, "1")
	_, err := st.ChangeSaga(ctx, lock, step(func(ctx context.Context) error {
		tx, err := postgres.TxFrom(ctx)
		require.NoError(t, err)
		require.NoError(t, write(ctx, db, "half"))
		_, err = tx.Query(ctx, `SELECT generate_series(1, 1000)`) //nolint:sqlclosecheck // it leaves the rows open
		return errors.Join(err, errors.New("no"))
	}))
	require.Error(t, err)
	require.ErrorIs(t, unit.Commit(t.Context()), store.ErrUnavailable)
	committed(t, db)
}

// A change that sees an old version would save over what it has not seen.
func TestChangeSaga_InsideItsOwnChangeSavesNeither(t *testing.T) {
	t.Parallel()
	db := setup(t)
	for name, st := range map[string]store.Sagas{"pgx": open(t, db), "database/sql": openSQL(t, db)} {
		lock := store.SagaLock{ID: openSaga(t, st, name)}
		_, err := st.ChangeSaga(t.Context(), lock, step(func(ctx context.Context) error {
			_, err := st.ChangeSaga(ctx, lock, step(nil))
			return err
		}))
		require.ErrorIs(t, err, store.ErrSagaChangedInside)
		found, err := st.FindSaga(t.Context(), lock.ID)
		require.NoError(t, err)
		require.EqualValues(t, 1, found.Version)
	}
	require.Zero(t, db.Pool.Stat().AcquiredConns())
}

func TestChangeSaga_AFrozenProcessKeepsNoInstanceLocked(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	id := openSaga(t, st, "1")
	_, err := st.ChangeSaga(t.Context(), store.SagaLock{ID: id, IdleTimeout: 50 * time.Millisecond}, step(func(context.Context) error {
		_, err := open(t, db).ChangeSaga(t.Context(), store.SagaLock{ID: id}, step(nil))
		return err
	}))
	require.Error(t, err)
	found, err := st.FindSaga(t.Context(), id)
	require.NoError(t, err)
	require.EqualValues(t, 2, found.Version)
}

// Plans are made when the tables have no rows, and kept.
func TestSagas_AreFoundByTheirIndexesFromTheFirst(t *testing.T) {
	t.Parallel()
	db := setup(t)
	pool, err := pgxpool.NewWithConfig(t.Context(), db.Pool.Config())
	require.NoError(t, err)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for i := range 10 {
		lock := store.SagaLock{ID: openSaga(t, st, fmt.Sprint(i))}
		for _, suspect := range []bool{false, true} {
			taken, err := st.TakeSagas(t.Context(), store.SagaWanted{Name: shipping.Name, Definition: 1, Suspect: suspect, Limit: 10, Lease: time.Minute})
			require.NoError(t, err)
			for _, one := range taken {
				require.NoError(t, st.PostponeSaga(t.Context(), one, time.Minute))
			}
		}
		for _, timer := range []store.SagaTimer{{}, {Set: true}, {}, {Remove: true}} {
			_, err = st.ChangeSaga(t.Context(), lock, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
				change, err := step(nil)(ctx, found)
				change.Timer = timer
				return change, err
			})
			require.NoError(t, err)
		}
		_, err = st.SagaLog(t.Context(), lock.ID, 10)
		require.NoError(t, err)
		_, err = st.ListSagas(t.Context(), shipping.Name, store.SagasParked, 0, 10)
		require.NoError(t, err)
	}
	pool.Close() // its connections tell what they have done when they end
	for _, name := range []string{"saga", "saga_timer", "saga_log"} {
		var whole, indexed, changed, inPlace int
		require.Eventually(t, func() bool {
			err := db.Pool.QueryRow(t.Context(), `SELECT seq_scan, idx_scan, n_tup_upd, n_tup_hot_upd FROM pg_stat_user_tables WHERE relname = $1`, name).
				Scan(&whole, &indexed, &changed, &inPlace)
			return err == nil && indexed >= 10
		}, patience, 10*time.Millisecond, name)
		require.Zero(t, whole, "%s was read as a whole", name)
		if name == "saga" {
			require.Equal(t, []int{40, 40}, []int{changed, inPlace}, "a step touches an index")
		}
	}
}

func TestTakeSagas_ReadsNoMoreOfManyTimersThanItTakes(t *testing.T) {
	t.Parallel()
	db := setup(t)
	openSaga(t, open(t, db), "1")
	_, err := db.Pool.Exec(t.Context(), `INSERT INTO `+table(db, "saga_timer")+` (saga_id, due_at, generation, definition, consumer)
SELECT gen_random_uuid(), now() - random() * interval '1 hour', 1, 1, 1 FROM generate_series(1, 100000)`)
	require.NoError(t, err)
	for _, analyzed := range []bool{false, true} {
		if analyzed {
			_, err := db.Pool.Exec(t.Context(), `ANALYZE `+table(db, "saga_timer"))
			require.NoError(t, err)
		}
		err = pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error {
			_, err := tx.Exec(t.Context(), `SET LOCAL plan_cache_mode = force_generic_plan`)
			require.NoError(t, err)
			_, err = tx.Exec(t.Context(), postgres.PageSettings)
			require.NoError(t, err)
			_, err = tx.Exec(t.Context(), `PREPARE take AS `+strings.ReplaceAll(postgres.TakeSagas, "oncebox.", pgx.Identifier{db.Schema}.Sanitize()+"."))
			require.NoError(t, err)
			plan, err := explain(t.Context(), tx, `EXECUTE take ('shipping', 1, 64, 60, now() - interval '1 minute')`)
			require.NoError(t, err)
			_, err = tx.Exec(t.Context(), `DEALLOCATE take`)
			require.Contains(t, plan, "Index Scan using saga_timer_due")
			require.NotContains(t, plan, "Sort")
			require.NotContains(t, plan, "Seq Scan")
			return err
		})
		require.NoError(t, err)
	}
}

// What instances leave behind stays in the index while others read who began before. So it is not read
// each time; but a timer may be there that a long transaction has set.
func TestTakeSagas_LooksAtAllTimersOnlyNowAndThen(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	wanted := store.SagaWanted{Name: shipping.Name, Definition: 1, Limit: 1, Lease: time.Minute}
	openSaga(t, st, "1")
	taken, err := st.TakeSagas(t.Context(), wanted)
	require.NoError(t, err)
	require.Len(t, taken, 1)

	old := openSaga(t, st, "old")
	_, err = db.Pool.Exec(t.Context(), `UPDATE `+table(db, "saga_timer")+` SET due_at = due_at - interval '1 hour' WHERE saga_id = $1`, pgtype.UUID{Bytes: old, Valid: true})
	require.NoError(t, err)
	taken, err = st.TakeSagas(t.Context(), wanted)
	require.NoError(t, err)
	require.Empty(t, taken, "it is not looked at each time")
	require.Eventually(t, func() bool {
		taken, err = st.TakeSagas(t.Context(), wanted)
		return err == nil && len(taken) == 1
	}, patience, 100*time.Millisecond, "but soon")
}
