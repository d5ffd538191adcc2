package databases_test

import (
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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onpgx"
)

// ask runs a statement, and scans its row unless into is nil.
type ask func(query string, into any) error

// locking is a shop with one invoice, on any handle.
type locking struct {
	*shop
	t  *testing.T
	st store.Inbox
	// session gives work one session, and undone a transaction that is rolled back.
	session, undone func(ctx context.Context, work func(ask) error) error
}

func askSQL(ctx context.Context, on interface {
	PrepareContext(context.Context, string) (*sql.Stmt, error)
	ExecContext(context.Context, string, ...any) (sql.Result, error)
},
) ask {
	return func(query string, into any) error {
		if into == nil {
			return errorOf(on.ExecContext(ctx, query))
		}
		stmt, err := on.PrepareContext(ctx, query)
		if err != nil {
			return err
		}
		defer stmt.Close()
		return stmt.QueryRowContext(ctx).Scan(into)
	}
}

func askPgx(ctx context.Context, on onpgx.DBTX) ask {
	return func(query string, into any) error {
		if into == nil {
			return errorOf(on.Exec(ctx, query))
		}
		return on.QueryRow(ctx, query).Scan(into)
	}
}

func onEachHandle(t *testing.T, test func(*testing.T, *locking)) {
	t.Parallel()
	for _, driver := range []string{"pool", "pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			l := &locking{t: t}
			if driver == "pool" {
				j := onPgxPool(t)
				l.shop, l.st = j.shop, j.st
				l.session = func(ctx context.Context, work func(ask) error) error {
					if errorOf(postgres.TxFrom(ctx)) != nil {
						conn, err := j.pool.Acquire(ctx)
						require.NoError(t, err)
						defer conn.Release()
						return work(askPgx(ctx, conn))
					}
					return work(askPgx(ctx, j.db))
				}
				l.undone = func(ctx context.Context, work func(ask) error) error {
					return pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error { return errors.Join(work(askPgx(ctx, tx)), io.EOF) })
				}
			} else {
				l.shop = open(t)
				st := l.onSQL(t, l.sql(t, driver))
				db := st.Joined()
				defer db.Close()
				l.st, l.session = st, func(ctx context.Context, work func(ask) error) error {
					conn, err := db.Conn(ctx)
					if err != nil {
						return err
					}
					defer conn.Close()
					return work(askSQL(ctx, conn))
				}
				l.undone = func(ctx context.Context, work func(ask) error) error {
					return inOwn(ctx, db, nil, func(tx *sql.Tx) error { return errors.Join(work(askSQL(ctx, tx)), io.EOF) })
				}
			}
			require.NoError(t, errorOf(l.pool.Exec(t.Context(), `INSERT INTO invoices VALUES ('o1', 0)`)))
			test(t, l)
			require.Zero(t, l.number(`SELECT count(*) `+advisoryLocks), "no lock stays on a connection")
		})
	}
}

const advisoryLocks = `FROM pg_locks WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

func (l *locking) number(query string) (n int) {
	require.NoError(l.t, l.pool.QueryRow(l.t.Context(), query).Scan(&n))
	return n
}

func (l *locking) deliver(config consumer.Config, id string, handle func(context.Context) error) error {
	config.Name, config.Key, config.NackDelay, config.Logger = "billing", consumer.MessageUUID(), time.Millisecond, slog.New(slog.DiscardHandler)
	billing, err := consumer.New(l.st, config)
	require.NoError(l.t, err)
	return client.Deliver(l.t.Context(), billing, consumer.Delivery{Topic: "orders", ID: id}, handle)
}

func keyOf(n int) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(n)} }

// addCent loses an update unless something keeps its callers apart.
func addCent(ask ask, suffix string) error {
	var cents int
	if err := ask(`SELECT cents FROM invoices`+suffix, &cents); err != nil {
		return err
	}
	return ask(fmt.Sprint(`UPDATE invoices SET cents = `, cents+1), nil)
}

// race runs add in the handlers of two loops, and in as many requests.
func (l *locking) race(config consumer.Config, requests bool, add func(context.Context) error) {
	const each = 10
	var all sync.WaitGroup
	for loop := range 2 {
		all.Go(func() {
			for i := range each {
				assert.NoError(l.t, l.deliver(config, fmt.Sprint(loop, "-", i), add))
			}
		})
	}
	for i := 0; i < each && requests; i++ {
		assert.NoError(l.t, add(l.t.Context()))
	}
	all.Wait()
}

func (l *locking) addLocked(ctx context.Context) error {
	return l.session(ctx, func(ask ask) error {
		return errors.Join(ask(`SELECT pg_advisory_lock(7)`, nil), addCent(ask, ""), ask(`SELECT pg_advisory_unlock(7)`, nil))
	})
}

func TestLocks_HandlersAndRequestsLoseNoUpdateUnderAnAdvisoryLock(t *testing.T) {
	onEachHandle(t, func(t *testing.T, l *locking) {
		l.race(consumer.Config{}, true, l.addLocked)
		require.Equal(t, 30, l.number(`SELECT cents FROM invoices`))
	})
}

func TestLocks_NorDoTheGoroutinesOfOneHandler(t *testing.T) {
	onEachHandle(t, func(t *testing.T, l *locking) {
		require.NoError(t, inClaim(t, l.st, func(ctx context.Context) error {
			var all sync.WaitGroup
			for range 8 {
				all.Go(func() { assert.NoError(t, l.addLocked(ctx)) })
			}
			all.Wait()
			return nil
		}))
		require.Equal(t, 8, l.number(`SELECT cents FROM invoices`))
	})
}

func TestLocks_OneThatIsReleasedIsHeldUntilTheClaimEnds(t *testing.T) {
	onEachHandle(t, func(t *testing.T, l *locking) {
		billing, err := consumer.New(l.st, consumer.Config{Name: "billing", Key: consumer.NoMessages(), MaxAttempts: 100})
		require.NoError(t, err)
		runs := 0
		for _, c := range []struct{ takes, releases, key string }{
			{`SELECT pg_advisory_lock(-5)`, `SELECT pg_advisory_unlock(-5)`, `-5`},
			{`select PG_CATALOG.PG_TRY_ADVISORY_LOCK(-1, -2)`, `select pg_catalog."pg_advisory_unlock" (-1, -2)`, `-1, -2`},
			{`SELECT pg_advisory_lock_shared(1 << 20, 3)`, `SELECT pg_advisory_unlock_shared(1 << 20, 3)`, `1 << 20, 3`},
			{`SELECT pg_try_advisory_lock_shared(1::bigint << 40)`, `SELECT true FROM pg_advisory_unlock_all()`, `1::bigint << 40`},
			{`DO $$ BEGIN PERFORM pg_advisory_lock(9); END $$`, `SELECT true`, `9`},
		} {
			for _, end := range []error{nil, io.EOF} {
				for _, releasing := range []func(context.Context, func(ask) error) error{l.session, l.undone} {
					free := `SELECT pg_try_advisory_xact_lock(` + c.key + `)::int`
					runs++
					require.ErrorIs(t, errorOf(billing.Do(t.Context(), keyOf(runs), func(ctx context.Context) error {
						require.NoError(t, l.session(ctx, func(ask ask) error { return ask(c.takes, nil) }))
						released := false
						_ = releasing(ctx, func(ask ask) error { return ask(c.releases, &released) })
						require.True(t, released, c.releases)
						require.Zero(t, l.number(free), c.releases)
						return end
					})), end)
					require.Equal(t, 1, l.number(free), c.releases)
				}
			}
		}
		require.NoError(t, errorOf(billing.Do(t.Context(), keyOf(0), func(ctx context.Context) error {
			_ = l.undone(ctx, func(ask ask) error {
				return errors.Join(ask(`SELECT pg_advisory_lock(7)`, nil), ask(`SELECT pg_advisory_unlock_all()`, nil))
			})
			require.Zero(t, l.number(`SELECT pg_try_advisory_xact_lock(7)::int`), "the rollback of a repository's transaction leaves it")
			return nil
		})))
	})
}

func TestLocks_OneTextThatTakesAndReleasesIsRefused(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.ErrorContains(t, j.handle(func(ctx context.Context) error {
			_, _ = j.db.ExecContext(ctx, `SELECT pg_advisory_lock(7); INSERT INTO invoices VALUES ('o1', 1); SELECT pg_advisory_unlock(7)`)
			return nil
		}), "use pg_advisory_xact_lock")
		j.has()
	})
}

func TestLocks_SoIsOneOfTheHandlersOwnTransactionOnPgx(t *testing.T) {
	t.Parallel()
	j := onPgxPool(t)
	l := locking{shop: j.shop, t: t}
	require.NoError(t, j.handle(func(ctx context.Context) error {
		tx, _ := postgres.TxFrom(ctx)
		require.NoError(t, errors.Join(errorOf(tx.Exec(ctx, `SELECT pg_advisory_lock($1)`, 7)), errorOf(tx.Exec(ctx, `SELECT pg_advisory_unlock($1)`, 7))))
		require.Zero(t, l.number(`SELECT pg_try_advisory_xact_lock(7)::int`))
		return nil
	}))
	require.Zero(t, l.number(`SELECT count(*) `+advisoryLocks))
}

// underMutex is a repository that is correct on a pool.
func (l *locking) underMutex(suffix string) func(context.Context) error {
	var mu sync.Mutex
	return func(ctx context.Context) error {
		return l.session(ctx, func(ask ask) error {
			mu.Lock()
			defer mu.Unlock()
			return addCent(ask, suffix)
		})
	}
}

func TestLocks_UnderAMutexForUpdateLosesNoUpdate(t *testing.T) {
	onEachHandle(t, func(t *testing.T, l *locking) {
		l.race(consumer.Config{}, true, l.underMutex(` FOR UPDATE`))
		require.Equal(t, 30, l.number(`SELECT cents FROM invoices`))
	})
}

func TestLocks_UnderAMutexRepeatableReadProtectsHandlersOnlyFromEachOther(t *testing.T) {
	onEachHandle(t, func(t *testing.T, l *locking) {
		strict, add := consumer.Config{Isolation: sql.LevelRepeatableRead}, l.underMutex("")
		l.race(strict, false, add)
		require.Equal(t, 20, l.number(`SELECT cents FROM invoices`))

		var request sync.WaitGroup
		require.NoError(t, l.deliver(strict, "last", func(ctx context.Context) error {
			require.NoError(t, add(ctx))
			request.Go(func() { assert.NoError(t, add(t.Context())) })
			l.awaitWaiter()
			return nil
		}))
		request.Wait()
		require.Equal(t, 21, l.number(`SELECT cents FROM invoices`), "docs/databases.md warns of this")
	})
}

func (l *locking) awaitWaiter() {
	await.True(l.t, patience, time.Millisecond, func() bool {
		return l.number(`SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()`) > 0
	}, "another waits for the row")
}

func TestLocks_AHandlerThatNeedsTheMutexOfItsWaiterEndsLoudly(t *testing.T) {
	onEachHandle(t, func(t *testing.T, l *locking) {
		config, add := consumer.Config{HandlerTimeout: 2 * time.Second}, l.underMutex(` FOR UPDATE`)
		var other sync.WaitGroup
		var first sync.Once
		require.NoError(t, l.deliver(config, "twice", func(ctx context.Context) error {
			err := add(ctx)
			first.Do(func() {
				other.Go(func() { assert.NoError(t, l.deliver(config, "once", add)) })
				l.awaitWaiter()
			})
			return errors.Join(err, add(ctx))
		}))
		other.Wait()
		require.Equal(t, 3, l.number(`SELECT cents + 2 * (SELECT count(*) FROM `+l.schema+`.dead_letter WHERE message_id = 'twice') FROM invoices`))
	})
}
