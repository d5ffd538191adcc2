package databases_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/lib/pq"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const patience = time.Minute

// joined is a shop whose repositories have the handle of Joined.
type joined struct {
	*shop
	t           *testing.T
	driver      string
	sqlPool, db *sql.DB
	st          *postgres.SQLStore
	log         bytes.Buffer
	calls       int
	isolation   sql.IsolationLevel
}

func onEachDriver(t *testing.T, test func(*testing.T, *joined)) {
	t.Parallel()
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			j := &joined{shop: open(t), t: t, driver: driver}
			j.sqlPool = j.sql(t, driver)
			var err error
			j.st, err = postgres.NewSQL(j.sqlPool, postgres.Config{Schema: j.schema, Logger: j.logger()})
			require.NoError(t, err)
			j.db = j.st.Joined()
			test(t, j)
			require.NoError(t, j.db.Close())
			await.True(t, patience, time.Millisecond, func() bool { return j.sqlPool.Stats().InUse == 0 }, "all connections are given back")
		})
	}
}

func (j *joined) logger() *slog.Logger { return slog.New(slog.NewTextHandler(&j.log, nil)) }

// handle runs a handler with a key of its own.
func (j *joined) handle(fn func(ctx context.Context) error) error {
	billing, err := consumer.New(j.st, consumer.Config{Name: "billing", Key: consumer.NoMessages(), Isolation: j.isolation, Logger: j.logger()})
	require.NoError(j.t, err)
	j.calls++
	_, err = billing.Do(j.t.Context(), dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(j.calls)}, fn)
	return err
}

func (j *joined) has(want ...string) {
	j.t.Helper()
	rows, _ := j.pool.Query(j.t.Context(), `SELECT order_id FROM invoices`)
	found, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(j.t, err)
	require.ElementsMatch(j.t, want, found)
}

const insertInvoice = `INSERT INTO invoices VALUES ($1, 100)`

func insert(ctx context.Context, on interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}, id string,
) error {
	_, err := on.ExecContext(ctx, insertInvoice, id)
	return err
}

// inOwn is a repository with a transaction of its own.
func inOwn(ctx context.Context, db *sql.DB, options *sql.TxOptions, work func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, options)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// ways are how repositories write an invoice.
func ways(t *testing.T, db *sql.DB) map[string]func(ctx context.Context, id string) error {
	prepared, err := db.PrepareContext(t.Context(), insertInvoice)
	require.NoError(t, err)
	t.Cleanup(func() { _ = prepared.Close() })
	exec := func(ctx context.Context, stmt *sql.Stmt, id string) error {
		_, err := stmt.ExecContext(ctx, id)
		return err
	}
	return map[string]func(context.Context, string) error{
		"exec": func(ctx context.Context, id string) error { return insert(ctx, db, id) },
		"derived context": func(ctx context.Context, id string) error {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
			defer cancel()
			return db.QueryRowContext(ctx, insertInvoice+` RETURNING cents`, id).Scan(new(int))
		},
		"transaction": func(ctx context.Context, id string) error {
			return inOwn(ctx, db, nil, func(tx *sql.Tx) error { return insert(context.Background(), tx, id) })
		},
		"transaction without a context": func(ctx context.Context, id string) error {
			return inOwn(context.Background(), db, nil, func(tx *sql.Tx) error { return insert(ctx, tx, id) })
		},
		"prepared before": func(ctx context.Context, id string) error { return exec(ctx, prepared, id) },
		"prepared before, in a transaction": func(ctx context.Context, id string) error {
			return inOwn(ctx, db, nil, func(tx *sql.Tx) error { return exec(ctx, tx.StmtContext(ctx, prepared), id) })
		},
		"prepared now": func(ctx context.Context, id string) error {
			stmt, err := db.PrepareContext(ctx, insertInvoice)
			if err != nil {
				return err
			}
			defer stmt.Close()
			return exec(ctx, stmt, id)
		},
		"connection": func(ctx context.Context, id string) error {
			conn, err := db.Conn(ctx)
			if err != nil {
				return err
			}
			defer conn.Close()
			if _, err := conn.ExecContext(ctx, `SELECT set_config('shop.order', $1, false)`, id); err != nil {
				return err
			}
			_, err = conn.ExecContext(context.Background(), `INSERT INTO invoices VALUES (current_setting('shop.order'), 100)`)
			return err
		},
	}
}

func TestJoined_EachWayOfWritingCommitsWithTheClaimAndWorksOutside(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		j.sqlPool.SetMaxOpenConns(1)
		var want []string
		for name, write := range ways(t, j.db) {
			require.ErrorIs(t, j.handle(func(ctx context.Context) error {
				require.NoError(t, write(ctx, "undone"), name)
				return io.EOF
			}), io.EOF)
			require.NoError(t, j.handle(func(ctx context.Context) error { return write(ctx, name) }), name)
			require.NoError(t, write(t.Context(), name+" outside"), name)
			want = append(want, name, name+" outside")
			j.has(want...)
		}
		require.Empty(t, j.log.String())
	})
}

func TestJoined_AHandlerGoesOnAfterARollbackOrAViolationAsOnAPool(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.NoError(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, insert(ctx, j.db, "first"))
			for name, write := range ways(t, j.db) {
				refused, is := errors.AsType[interface {
					error
					SQLState() string
				}](write(ctx, "first"))
				require.True(t, is, name)
				require.Equal(t, "23505", refused.SQLState(), name)
			}
			require.Error(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
				require.NoError(t, insert(ctx, tx, "undone"))
				require.Error(t, insert(ctx, tx, "first"))
				return nil
			}), "a transaction that has failed does not commit")
			require.ErrorContains(t, inOwn(ctx, j.db, &sql.TxOptions{ReadOnly: true}, func(tx *sql.Tx) error { return insert(ctx, tx, "undone") }), "read-only")
			require.NoError(t, inOwn(ctx, j.db, &sql.TxOptions{ReadOnly: true}, func(*sql.Tx) error { return nil }))
			require.ErrorIs(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
				return errors.Join(insert(ctx, tx, "undone"), j.db.QueryRowContext(ctx, `SELECT count(*) FROM invoices`).Scan(new(int)), io.EOF)
			}), io.EOF, "a read beside a transaction loses nothing by its rollback")
			return insert(ctx, j.db, "last")
		}))
		j.has("first", "last")
	})
}

func TestJoined_AHandlerMayWriteWhileItReadsAndInManyGoroutines(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		var want []string
		require.NoError(t, j.handle(func(ctx context.Context) error {
			rows, err := j.db.QueryContext(ctx, `SELECT generate_series(1, 8)::text`)
			require.NoError(t, err)
			defer rows.Close()
			var writing sync.WaitGroup
			defer writing.Wait()
			for rows.Next() {
				var id string
				require.NoError(t, rows.Scan(&id))
				want = append(want, id, id+"a", id+"b")
				require.NoError(t, insert(ctx, j.db, id))
				writing.Go(func() {
					assert.NoError(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error { return errors.Join(insert(ctx, tx, id+"a"), insert(ctx, tx, id+"b")) }))
				})
			}
			return rows.Err()
		}))
		j.has(want...)
	})
}

func TestJoined_RefusesByNameWhatCanNotBeSafeAlsoIfTheErrorIsIgnored(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		_, err := j.pool.Exec(t.Context(), `CREATE FUNCTION bill() RETURNS int BEGIN ATOMIC INSERT INTO invoices VALUES ('f', 1) RETURNING 1; END`)
		require.NoError(t, err)
		undoing := func(beside func(ctx context.Context) error) func(context.Context) {
			return func(ctx context.Context) {
				_ = inOwn(ctx, j.db, nil, func(*sql.Tx) error { return errors.Join(beside(ctx), io.EOF) })
			}
		}
		for _, c := range []struct {
			says string
			does func(ctx context.Context)
		}{
			{"Serializable, which is stricter", func(ctx context.Context) {
				_ = inOwn(ctx, j.db, &sql.TxOptions{Isolation: sql.LevelSerializable}, nil)
			}},
			{"use BeginTx", func(ctx context.Context) { _, _ = j.db.ExecContext(ctx, `COMMIT`) }},
			{"use BeginTx", func(ctx context.Context) { _, _ = j.db.ExecContext(ctx, `BEGIN`) }},
			{"left a transaction of its own open", func(ctx context.Context) { _, _ = j.db.BeginTx(ctx, nil) }},
			{"would commit apart", func(ctx context.Context) {
				_ = inOwn(t.Context(), j.db, nil, func(tx *sql.Tx) error { return insert(ctx, tx, "apart") })
			}},
			{"would also undo", undoing(func(ctx context.Context) error { return insert(ctx, j.db, "beside") })},
			{"would also undo", undoing(func(ctx context.Context) error { return j.db.QueryRowContext(ctx, `SELECT bill()`).Scan(new(int)) })},
			{"would also undo", undoing(func(ctx context.Context) error { return outbox.Append(ctx, j.st, outbox.Message{Topic: "invoices"}) })},
			{"would also undo", undoing(func(ctx context.Context) error {
				return inOwn(ctx, j.db, nil, func(inner *sql.Tx) error { return insert(ctx, inner, "inner") })
			})},
			{"must be rolled back before", func(ctx context.Context) {
				_ = inOwn(ctx, j.db, nil, func(tx *sql.Tx) error { return errors.Join(insert(ctx, tx, "first"), insert(ctx, j.db, "failed")) })
			}},
			{store.ErrAborted.Error(), func(ctx context.Context) { _, _ = j.db.ExecContext(ctx, `UPDATE invoices SET cents = 1 / 0`) }},
		} {
			require.ErrorContains(t, j.handle(func(ctx context.Context) error {
				require.NoError(t, insert(ctx, j.db, "first"))
				c.does(ctx)
				return nil
			}), c.says)
			j.has()
		}
		j.isolation = sql.LevelSerializable
		require.NoError(t, j.handle(func(ctx context.Context) error {
			return inOwn(ctx, j.db, &sql.TxOptions{Isolation: sql.LevelRepeatableRead}, func(tx *sql.Tx) error { return insert(ctx, tx, "strict") })
		}))
		j.has("strict")
	})
}

func TestJoined_AGoroutineThatOutlivesItsHandlerIsRefusedAndLogged(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		var late func() error
		require.NoError(t, j.handle(func(ctx context.Context) error {
			late = func() error { return insert(context.WithoutCancel(ctx), j.db, "late") }
			return nil
		}))
		require.ErrorIs(t, late(), store.ErrTxClosed)
		require.Contains(t, j.log.String(), "a statement was refused, since its handler has returned")

		var running sync.WaitGroup
		require.ErrorContains(t, j.handle(func(ctx context.Context) error {
			running.Go(func() { _, _ = j.db.ExecContext(ctx, `INSERT INTO invoices SELECT 'slow', 1 FROM pg_sleep(3600)`) })
			await.True(t, patience, time.Millisecond, func() (sleeps bool) {
				const asleep = `SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()`
				return j.pool.QueryRow(t.Context(), asleep).Scan(&sleeps) == nil && sleeps
			}, "its statement runs")
			return nil
		}), "a goroutine has outlived its handler")
		running.Wait()
		j.has()
	})
}

func TestJoined_AnEventInARepositorysTransactionSharesItsFateAndHasTheSameIDOnEachRun(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		var ids []string
		for _, end := range []error{io.EOF, nil} {
			j.calls = 0
			require.ErrorIs(t, j.handle(func(ctx context.Context) error {
				for _, own := range []error{io.EOF, nil} {
					require.ErrorIs(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
						return errors.Join(j.st.Tx(tx).Append(ctx, store.Message{Topic: "invoices"}), own)
					}), own)
				}
				var all string
				require.NoError(t, j.db.QueryRowContext(ctx, `SELECT string_agg(message_id, ' ') FROM `+j.schema+`.outbox_staged`).Scan(&all))
				ids = append(ids, all)
				return end
			}), end)
		}
		require.NotContains(t, ids[0], " ")
		require.Equal(t, ids[0], ids[1])
	})
}

// describe returns all that rows say.
func describe(ctx context.Context, t *testing.T, db *sql.DB, query string, args ...any) (said []any) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return []any{err.Error()}
	}
	defer rows.Close()
	for more := true; more; more = rows.NextResultSet() {
		types, err := rows.ColumnTypes()
		require.NoError(t, err)
		into := make([]any, len(types))
		for _, one := range types {
			said = append(said, *one)
		}
		for rows.Next() {
			row := make([]any, len(types))
			for i := range row {
				into[i] = &row[i]
			}
			require.NoError(t, rows.Scan(into...))
			said = append(said, row)
		}
	}
	return append(said, fmt.Sprint(rows.Err()))
}

func TestJoined_ResultsAndArgumentsAreThoseOfThePoolsDriver(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		queries := map[string][]any{
			`SELECT 1::int2, 1.50::numeric(5, 2), 'a'::varchar(7), '\x00ff'::bytea, NULL::text, '2026-01-02'::date, '{"a": 1}'::jsonb, true FROM generate_series(1, 3)`: nil,
			`SELECT 1 WHERE false`:                            nil,
			`SELECT 6 / (3 - n) FROM generate_series(1, 5) n`: nil,
			`SELECT $1::text[], $2::bigint`:                   {pq.Array([]string{"a", "b"}), sql.NullInt64{}},
			`SELECT 1; SELECT 'a', 'b'`:                       nil,
		}
		if j.driver == "pgx" {
			queries[`SELECT @names::text[]`] = []any{pgx.NamedArgs{"names": []string{"a"}}}
		}
		for query, args := range queries {
			want := describe(t.Context(), t, j.sqlPool, query, args...)
			require.Equal(t, want, describe(t.Context(), t, j.db, query, args...), query)
			require.ErrorIs(t, j.handle(func(ctx context.Context) error {
				require.Equal(t, want, describe(ctx, t, j.db, query, args...), query)
				return io.EOF
			}), io.EOF)
		}
		_, err := j.db.PrepareContext(t.Context(), `SELECT FROM missing`) //nolint:sqlclosecheck // there is none
		require.ErrorContains(t, err, "missing")
	})
}

func TestJoined_TheCopyOfLibPQWorks(t *testing.T) {
	t.Parallel()
	shop := open(t)
	st := shop.onSQL(t, shop.sql(t, "postgres"))
	db := st.Joined()
	defer db.Close()
	shop.billsOnce(t, st, func(ctx context.Context, o order) error {
		return inOwn(ctx, db, nil, func(tx *sql.Tx) error {
			stmt, err := tx.PrepareContext(ctx, `COPY invoices (order_id, cents) FROM STDIN`)
			if err != nil {
				return err
			}
			defer stmt.Close()
			_, err = stmt.ExecContext(ctx, o.ID, o.Cents)
			_, flushed := stmt.ExecContext(ctx)
			return errors.Join(err, flushed)
		})
	})
}

func TestJoined_PassesOverBrokenConnectionsAsThePoolDoes(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		const idle = 8
		j.sqlPool.SetMaxIdleConns(idle)
		conns, processes := make([]*sql.Conn, idle), make([]int, idle)
		for i := range conns {
			var err error
			conns[i], err = j.db.Conn(t.Context())
			require.NoError(t, err)
			require.NoError(t, conns[i].QueryRowContext(t.Context(), `SELECT pg_backend_pid()`).Scan(&processes[i]))
		}
		for _, one := range conns {
			require.NoError(t, one.Close())
		}
		_, err := j.pool.Exec(t.Context(), `SELECT pg_terminate_backend(pid, 60000) FROM unnest($1::int[]) pid`, processes)
		require.NoError(t, err)
		require.NoError(t, insert(t.Context(), j.db, "after a restart"))
	})
}

func TestJoined_LeavesTheTransactionOfAnotherDatabaseAlone(t *testing.T) {
	t.Parallel()
	own, other := open(t), open(t)
	db := other.onSQL(t, other.sql(t, "pgx")).Joined()
	defer db.Close()
	require.NoError(t, inClaim(t, own.onSQL(t, own.sql(t, "pgx")), func(ctx context.Context) error { return insert(ctx, db, "o1") }))
	require.Equal(t, []int{0, 1}, []int{own.invoices(t), other.invoices(t)})
}

func TestJoined_AStoreOnTheHandleIsOneOnItsPool(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		j.billsOnce(t, j.onSQL(t, j.db), func(ctx context.Context, o order) error { return insert(ctx, j.db, o.ID) })
	})
}
