package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// queue queues an effect in the transaction that ctx carries.
func queue(t *testing.T, ctx context.Context, db *pgtest.DB, value any) {
	t.Helper()
	require.NoError(t, postgres.Queue(ctx, `INSERT INTO `+table(db, "effect")+` (value) VALUES ($1)`, value))
}

func TestQueue_IsCommittedWithTheClaim(t *testing.T) {
	t.Parallel()
	db := setup(t)
	unit, _ := opened(t, db)
	ctx := unit.Context(t.Context())
	queue(t, ctx, db, "one")
	queue(t, ctx, db, "two")
	require.NoError(t, unit.Commit(t.Context()))
	committed(t, db, "one", "two")
	require.ErrorIs(t, postgres.Queue(ctx, `SELECT 1`), store.ErrTxClosed)
	require.ErrorIs(t, postgres.Queue(t.Context(), `SELECT 1`), store.ErrNoTx)
}

func TestQueue_ComesBeforeWhateverTheHandlerDoesNext(t *testing.T) {
	t.Parallel()
	db := setup(t)
	insert := `INSERT INTO ` + table(db, "effect") + ` (value) VALUES ($1)`
	count := `SELECT count(*) FROM ` + table(db, "effect")
	next := map[string]func(t *testing.T, tx pgx.Tx) (seen int64){
		"Exec": func(t *testing.T, tx pgx.Tx) int64 {
			tag, err := tx.Exec(t.Context(), `UPDATE `+table(db, "effect")+` SET value = value WHERE value LIKE $1`, "%")
			require.NoError(t, err)
			return tag.RowsAffected()
		},
		"Exec without arguments": func(t *testing.T, tx pgx.Tx) int64 {
			tag, err := tx.Exec(t.Context(), `UPDATE `+table(db, "effect")+` SET value = value`)
			require.NoError(t, err)
			return tag.RowsAffected()
		},
		"Query": func(t *testing.T, tx pgx.Tx) int64 {
			rows, err := tx.Query(t.Context(), count)
			require.NoError(t, err)
			seen, err := pgx.CollectExactlyOneRow(rows, pgx.RowTo[int64])
			require.NoError(t, err)
			return seen
		},
		"QueryRow": func(t *testing.T, tx pgx.Tx) (seen int64) {
			require.NoError(t, tx.QueryRow(t.Context(), count).Scan(&seen))
			return seen
		},
		"SendBatch": func(t *testing.T, tx pgx.Tx) (seen int64) {
			var batch pgx.Batch
			batch.Queue(count).QueryRow(func(row pgx.Row) error { return row.Scan(&seen) })
			require.NoError(t, tx.SendBatch(t.Context(), &batch).Close())
			return seen
		},
		"Conn": func(t *testing.T, tx pgx.Tx) (seen int64) {
			require.NoError(t, tx.Conn().QueryRow(t.Context(), count).Scan(&seen))
			return seen
		},
		"a savepoint": func(t *testing.T, tx pgx.Tx) (seen int64) {
			part, err := tx.Begin(t.Context())
			require.NoError(t, err)
			_, err = part.Exec(t.Context(), `SELECT 1/0`)
			require.Error(t, err)
			require.NoError(t, part.Rollback(t.Context()))
			require.NoError(t, tx.QueryRow(t.Context(), count).Scan(&seen))
			return seen
		},
	}
	for name, next := range next {
		t.Run(name, func(t *testing.T) {
			unit := begin(t, open(t, db), claimOf(t, dedup.Key{ID: name}))
			tx, err := postgres.TxFrom(unit.Context(t.Context()))
			require.NoError(t, err)
			require.NoError(t, postgres.Queue(unit.Context(t.Context()), insert, name))
			require.EqualValues(t, 1, next(t, tx))
			require.NoError(t, unit.Rollback(t.Context()))
		})
	}
}

func TestQueue_CostsNoTrip(t *testing.T) {
	t.Parallel()
	db := setup(t)
	trips := new(roundtrips.Counter)
	st := connect(t, db, func(config *pgxpool.Config) { config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc) })
	run := func(key string, read bool) int64 {
		before := trips.Count()
		unit := begin(t, st, claimOf(t, dedup.Key{ID: key}))
		ctx := unit.Context(t.Context())
		queue(t, ctx, db, key)
		if read {
			tx, err := postgres.TxFrom(ctx)
			require.NoError(t, err)
			var seen bool
			require.NoError(t, tx.QueryRow(ctx, `SELECT count(*) > 0 FROM `+table(db, "effect")+` WHERE value = $1`, key).Scan(&seen))
			require.True(t, seen)
		}
		require.NoError(t, unit.Commit(t.Context()))
		return trips.Count() - before
	}
	run("0", false) // the driver gets to know the statements
	run("1", true)
	require.EqualValues(t, 2, run("2", false), "BEGIN and the claim; the statement and COMMIT")
	require.EqualValues(t, 3, run("3", true))
}

func TestQueue_WhatASavepointTakesBackIsNotCommitted(t *testing.T) {
	t.Parallel()
	db := setup(t)
	unit, tx := opened(t, db)
	queue(t, unit.Context(t.Context()), db, "before")
	part, err := tx.Begin(t.Context())
	require.NoError(t, err)
	queue(t, unit.Context(t.Context()), db, "inside")
	require.NoError(t, part.Rollback(t.Context()))
	queue(t, unit.Context(t.Context()), db, "after")
	require.NoError(t, unit.Commit(t.Context()))
	committed(t, db, "before", "after")
}

// freeAfter waits only if the driver has ended the connection, as it does over a batch that it can't prepare.
func freeAfter(err error) func(*testing.T, store.Inbox, ...store.Claim) {
	if _, ended := errors.AsType[pgx.ErrPreprocessingBatch](err); ended {
		return awaitFree
	}
	return requireFree
}

// What fails in the message that has queued it leaves nothing, and is classified as if the handler had met it.
func TestQueue_StatementThatFailsKeepsAllFromCommit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sql  string
		args []any
	}{
		"in the server":        {`SELECT 1/$1::int`, []any{0}},
		"when it is read":      {`SELEKT`, nil},
		"no such table":        {`INSERT INTO public.missing VALUES ($1)`, []any{1}},
		"in the driver":        {`SELECT $1::int`, []any{struct{}{}}},
		"too few arguments":    {`SELECT $1::int, $2::int`, []any{1}},
		"two statements":       {`SELECT 1/$1::int; SELECT 1`, []any{0}},
		"a hidden transaction": {`DO $$ BEGIN COMMIT; END $$`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := open(t, db)
			unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
			ctx := unit.Context(t.Context())
			queue(t, ctx, db, "one")
			err := postgres.Queue(ctx, c.sql, c.args...)
			if err == nil {
				queue(t, ctx, db, "two")
				err = unit.Commit(t.Context())
			} else {
				require.NoError(t, unit.Rollback(t.Context()))
			}
			require.Error(t, err)
			require.NotErrorIs(t, err, store.ErrUnknownOutcome)
			require.Equal(t, dedup.ClassTransient, st.Classify(err), "%v", err)
			committed(t, db)
			freeAfter(err)(t, st, claimOf(t, dedup.Key{ID: "1"}))
		})
	}
}

func TestQueue_RefusesWhatIsAboutTheTransaction(t *testing.T) {
	t.Parallel()
	db := setup(t)
	unit, _ := opened(t, db)
	for _, sql := range []string{`SAVEPOINT a`, `ROLLBACK TO a`, `RELEASE a`, `SET LOCAL work_mem = '1MB'`, `RESET work_mem`, `BEGIN`, `START TRANSACTION`} {
		require.ErrorIs(t, postgres.Queue(unit.Context(t.Context()), sql), store.ErrManagedTx, sql)
	}
	require.NoError(t, unit.Commit(t.Context()))

	unit = begin(t, open(t, db), claimOf(t, dedup.Key{ID: "ended"}))
	for _, sql := range []string{`ROLLBACK`, ` commit`, "-- all is well\nROLLBACK", `/* a /* b */ */ rollback`, `;;ABORT`, `END`, `PREPARE TRANSACTION 'a'`} {
		require.ErrorIs(t, postgres.Queue(unit.Context(t.Context()), sql), store.ErrManagedTx, sql)
	}
	require.ErrorIs(t, unit.Commit(t.Context()), store.ErrManagedTx)
}

// pgx takes the name of a prepared statement for its text.
func TestQueue_RollbackUnderAnotherNameIsNoSuccess(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
	tx, err := postgres.TxFrom(unit.Context(t.Context()))
	require.NoError(t, err)
	rows, err := tx.Query(t.Context(), `SELECT 1`)
	require.NoError(t, err)
	rows.Close()
	_, err = rows.Conn().Prepare(t.Context(), "undo", `ROLLBACK`) // unseen, as in a hook of the pool
	require.NoError(t, err)
	queue(t, unit.Context(t.Context()), db, "one")
	require.NoError(t, postgres.Queue(unit.Context(t.Context()), "undo"))
	require.ErrorIs(t, unit.Commit(t.Context()), store.ErrManagedTx)
	committed(t, db)
	requireFree(t, st, claimOf(t, dedup.Key{ID: "1"}))
}

func TestQueue_RunsAtOnceWhereNobodyElseCommits(t *testing.T) {
	t.Parallel()
	db := setup(t)
	insert := `INSERT INTO ` + table(db, "effect") + ` (value) VALUES ($1)`
	tx, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	require.NoError(t, postgres.Queue(postgres.WithTx(t.Context(), tx), insert, "own"))
	require.NoError(t, tx.Commit(t.Context()))

	st := openSQL(t, db)
	unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
	ctx := unit.Context(t.Context())
	require.NoError(t, postgres.Queue(ctx, insert, "claimed"))
	require.NoError(t, unit.Commit(t.Context()))
	require.ErrorIs(t, postgres.Queue(ctx, insert, "late"), store.ErrTxClosed)
	committed(t, db, "own", "claimed")
}

func TestQueue_StatementsOfABatchKeepTheirOrder(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	_, err := db.Pool.Exec(t.Context(), `CREATE TABLE `+table(db, "seen")+` (at serial, value text)`)
	require.NoError(t, err)
	claims := claimsOf(t, 4)
	batch := beginAll(t, st, claims)
	for i := range claims {
		insert, ctx := `INSERT INTO `+table(db, "seen")+` (value) VALUES ($1)`, batch.Context(t.Context(), i)
		require.NoError(t, postgres.Queue(ctx, insert, fmt.Sprint(i, "a")))
		if i == 1 {
			tx, err := postgres.TxFrom(ctx)
			require.NoError(t, err)
			_, err = tx.Exec(ctx, insert, "1b")
			require.NoError(t, err)
		}
		done(t, batch, i)
	}
	require.NoError(t, batch.Commit(t.Context()))
	rows, err := db.Pool.Query(t.Context(), `SELECT value FROM `+table(db, "seen")+` ORDER BY at`)
	require.NoError(t, err)
	values, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.Equal(t, []string{"0a", "1a", "1b", "2a", "3a"}, values)
}

func TestQueue_ErrorIsThatOfTheMessageWhichHasQueuedIt(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]struct {
		sql string
		arg any
	}{"in the server": {`SELECT 1/$1::int`, 0}, "before it is sent": {`SELECT $1::int`, struct{}{}}, "unknown table": {`INSERT INTO public.missing VALUES ($1)`, 1}} {
		for _, met := range []string{"COMMIT", "next handler"} {
			t.Run(name+", met by "+met, func(t *testing.T) {
				t.Parallel()
				db := setup(t)
				st := open(t, db)
				claims := claimsOf(t, 4)
				batch := beginAll(t, st, claims)
				var err error
				for i := range claims {
					ctx := batch.Context(t.Context(), i)
					queue(t, ctx, db, fmt.Sprint(i))
					if i == 1 {
						require.NoError(t, postgres.Queue(ctx, statement.sql, statement.arg))
					}
					if i == 2 && met == "next handler" {
						err = write(ctx, db, "more")
						_, failed := batch.Done(i)
						require.Error(t, failed)
						require.NoError(t, batch.Rollback(t.Context()))
						break
					}
					done(t, batch, i)
				}
				if met == "COMMIT" {
					err = batch.Commit(t.Context())
				}
				var fault *store.ClaimError
				require.ErrorAs(t, err, &fault)
				require.Equal(t, 1, fault.Claim)
				require.Equal(t, dedup.ClassTransient, st.Classify(err), "%v", err)
				committed(t, db)
				freeAfter(err)(t, st, claims...)
			})
		}
	}
}

func TestQueue_ServerThatStopsIsNobodysFault(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 3)
	batch := beginAll(t, st, claims)
	for i := range claims {
		queue(t, batch.Context(t.Context(), i), db, fmt.Sprint(i))
		if i == 1 {
			require.NoError(t, postgres.Queue(batch.Context(t.Context(), i), `SELECT pg_terminate_backend(pg_backend_pid())`))
		}
		done(t, batch, i)
	}
	err := batch.Commit(t.Context())
	_, blamed := errors.AsType[*store.ClaimError](err)
	require.False(t, blamed, "%v", err)
	require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%v", err)
	committed(t, db)
	awaitFree(t, st, claims...)
}
