package postgres_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

// numbersUsed is of the 32,767 that a database has for consumers. An INSERT that conflicts or is rolled back uses one too.
func numbersUsed(t *testing.T, db *pgtest.DB) (used int) {
	t.Helper()
	require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT last_value FROM `+table(db, "consumer_id_seq")).Scan(&used))
	return used
}

func TestRegistry_TheLanesOfANewConsumerUseUpOneNumber(t *testing.T) {
	t.Parallel()
	db := setup(t)
	errAway, logins := errors.New("away"), new(atomic.Int32)
	st := connect(t, db, func(config *pgxpool.Config) {
		config.MaxConns = 8
		config.AfterConnect = func(context.Context, *pgx.Conn) error {
			if logins.Add(1) == 1 {
				return errAway
			}
			return nil
		}
	})
	var lanes errgroup.Group
	for lane := range 64 {
		claim := claimOf(t, dedup.Key{ID: strconv.Itoa(lane)})
		lanes.Go(func() error {
			unit, _, err := st.Begin(t.Context(), claim)
			for errors.Is(err, errAway) {
				unit, _, err = st.Begin(t.Context(), claim)
			}
			if err != nil {
				return err
			}
			return unit.Commit(t.Context())
		})
	}
	require.NoError(t, lanes.Wait())
	require.Equal(t, 1, numbersUsed(t, db))
}

func TestRegistry_AFailingHandlerWithTheLastConnectionUsesUpOneNumberForEachNewName(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := connect(t, db, func(config *pgxpool.Config) { config.MaxConns = 1 })
	for _, end := range []func(store.Unit, context.Context) error{store.Unit.Rollback, store.Unit.Rollback, store.Unit.Commit} {
		unit, ctx := take(t, st, "1")
		ctx, stop := context.WithTimeout(ctx, patience)
		t.Cleanup(stop)
		_, err := st.OpenSaga(ctx, sagaOf(t, "1"))
		require.NoError(t, err)
		for _, key := range []string{"a", "b"} { // the second finds a row that is not committed
			forestalled := claimOf(t, dedup.Key{ID: key})
			forestalled.Consumer.Name = "reserving"
			held, err := st.ClaimAlso(ctx, forestalled)
			require.NoError(t, err)
			require.Nil(t, held)
		}
		require.NoError(t, end(unit, t.Context()))
	}
	require.Equal(t, 3, numbersUsed(t, db))
	require.Equal(t, map[string]int{"billing": 1, "reserving": 2},
		db.Counts(t, `SELECT name, count(*) FROM %s JOIN `+table(db, "consumer")+` AS known ON known.id = consumer GROUP BY name`, "inbox"))
}

func TestRegistry_UnusedNumbersAreGivenOutWhenTheSequenceEnds(t *testing.T) {
	t.Parallel()
	db := setup(t)
	execIn(t, db, `SELECT setval('oncebox.consumer_id_seq', 32767)`)
	for _, retention := range []time.Duration{time.Hour, 2 * time.Hour} {
		claim := claimOf(t, dedup.Key{ID: retention.String()})
		claim.Consumer.Retention = retention
		require.NoError(t, begin(t, open(t, db), claim).Commit(t.Context()))
	}
	st, saga := open(t, db), sagaOf(t, "1")
	_, err := st.OpenSaga(t.Context(), saga)
	require.ErrorIs(t, err, store.ErrUnavailable, "the transaction that finds the end is lost")
	_, err = st.OpenSaga(t.Context(), saga)
	require.NoError(t, err)
	require.Equal(t, map[string]int{"billing": 1, saga.Saga.Name: 2}, db.Counts(t, `SELECT name, id FROM %s`, "consumer"))
}

func TestRegistry_WithoutANumberLeftMessagesWaitAndTheErrorSaysWhy(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	unit, ctx := take(t, st, "1")
	execIn(t, db, `INSERT INTO oncebox.consumer (name, shadow, retention) SELECT i, false, '1 day' FROM generate_series(2, 32767) AS i`)
	newcomer := claimOf(t, dedup.Key{ID: "2"})
	newcomer.Consumer.Name = "reserving"
	_, _, begun := st.Begin(t.Context(), newcomer)
	_, forestalled := st.ClaimAlso(ctx, newcomer)
	_, started := st.OpenSaga(ctx, sagaOf(t, "1"))
	require.NoError(t, unit.Rollback(t.Context()))
	for name, err := range map[string]error{"consumer": begun, "forestalled": forestalled, "saga": started} {
		assert.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%s: %v", name, err)
		assert.ErrorContains(t, err, "at most 32,767", name)
	}
	unit, _ = take(t, open(t, db), "1")
	require.NoError(t, unit.Commit(t.Context()), "a known consumer in a new process")

	execIn(t, db, `DELETE FROM oncebox.consumer WHERE id = 7`)
	require.NoError(t, begin(t, st, newcomer).Commit(t.Context()))
}

func TestRegistry_ARegistrationThatHangsIsTakenOver(t *testing.T) {
	t.Parallel()
	hangs, logins := make(chan struct{}), new(atomic.Int32)
	hanging, release := context.WithCancel(t.Context())
	defer release()
	st := connect(t, setup(t), func(config *pgxpool.Config) {
		config.MaxConns = 2
		config.AfterConnect = func(context.Context, *pgx.Conn) error {
			if logins.Add(1) == 1 {
				close(hangs)
				<-hanging.Done()
			}
			return nil
		}
	})
	var first errgroup.Group
	claim := claimOf(t, dedup.Key{ID: "1"})
	first.Go(func() error {
		_, _, err := st.Begin(hanging, claim)
		return err
	})
	<-hangs
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	unit, _, err := st.Begin(ctx, claim)
	require.NoError(t, err)
	require.NoError(t, unit.Commit(ctx))
	release()
	require.ErrorIs(t, first.Wait(), context.Canceled)
}
