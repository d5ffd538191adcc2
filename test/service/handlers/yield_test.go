package handlers_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/lib/pq"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	accounts = `CREATE TABLE account (id int PRIMARY KEY, cents int); INSERT INTO account VALUES (1, 0), (2, 0)`
	credit   = `UPDATE account SET cents = cents + 1 WHERE id = 1`
	// catching has a function that goes on if it does not get the account, and a table whose trigger calls it.
	catching = `
CREATE FUNCTION try_credit() RETURNS void LANGUAGE plpgsql AS $$ BEGIN ` + credit + `; EXCEPTION WHEN OTHERS THEN NULL; END $$;
CREATE FUNCTION on_payment() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM try_credit(); RETURN NEW; END $$;
CREATE TABLE payment (cents int);
CREATE TRIGGER credit AFTER INSERT ON payment FOR EACH ROW EXECUTE FUNCTION on_payment();
CREATE TABLE late_payment (cents int);
CREATE CONSTRAINT TRIGGER credit AFTER INSERT ON late_payment INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION on_payment()`
)

func (b *bed) hasGivenWay() bool { return strings.Contains(b.wholeLog(), "batch has given way") }

func (b *bed) wholeLog() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.String()
}

// hasWaiting reports whether a statement has waited for a lock for longer than an interval.
func (b *bed) hasWaiting(longer string) (has bool) {
	_ = b.own.QueryRow(b.t.Context(), `
SELECT EXISTS (SELECT FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE datname = current_database() AND waitstart < clock_timestamp() - $1::interval)`,
		longer).Scan(&has)
	return has
}

// lockAccount holds account 1 until a fact is true. The function waits for that.
func (b *bed) lockAccount(until func() bool) (wait func()) {
	tx, err := b.pool().Begin(b.t.Context())
	require.NoError(b.t, err)
	_, err = tx.Exec(b.t.Context(), `SELECT FROM account WHERE id = 1 FOR UPDATE`)
	require.NoError(b.t, err)
	var holding sync.WaitGroup
	holding.Go(func() {
		assert.Eventually(b.t, until, patience, 10*time.Millisecond)
		assert.NoError(b.t, tx.Rollback(b.t.Context()))
	})
	return holding.Wait
}

func (b *bed) storeWith(driver string) store.Inbox {
	if driver != "pq" {
		return b.storeOn(driver)
	}
	config := b.own.Config().ConnConfig
	db, err := sql.Open("postgres", fmt.Sprintf("host=%s port=%d user=%s password='%s' dbname=%s sslmode=disable",
		config.Host, config.Port, config.User, config.Password, config.Database))
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = db.Close() })
	st, err := postgres.NewSQL(db, postgres.Config{})
	require.NoError(b.t, err)
	return st
}

func statement(sql string) func(context.Context) error {
	return func(ctx context.Context) error { return runOnEither(ctx, sql) }
}

// inSavepoint goes on without the credit if that fails, after a further statement that fails too.
func inSavepoint(ctx context.Context) error {
	if err := runOnEither(ctx, `SAVEPOINT optional`); err != nil || runOnEither(ctx, credit) == nil {
		return err
	}
	_ = runOnEither(ctx, `SELECT 1`)
	_ = runOnEither(ctx, `ROLLBACK TO optional`)
	return nil
}

func nested(use func(ctx context.Context, part pgx.Tx) error) func(context.Context) error {
	return func(ctx context.Context) error {
		_ = pgx.BeginFunc(ctx, txOf(ctx), func(part pgx.Tx) error { return use(ctx, part) })
		return nil
	}
}

func TestBatch_ThatMeetsALockEndsAsSingleMessagesDo(t *testing.T) {
	t.Parallel()
	const givesWay, waits = true, false
	for name, one := range map[string]struct {
		drivers  string
		givesWay bool
		tables   string
		credit   func(context.Context) error
	}{
		"returned":  {"pgx sql", givesWay, "", statement(credit)},
		"permanent": {"pgx sql", givesWay, "", func(ctx context.Context) error { return dedup.Permanent(runOnEither(ctx, credit)) }},
		"replaced": {"pgx sql", givesWay, "", func(ctx context.Context) error {
			if runOnEither(ctx, credit) != nil {
				return errors.New("no such account")
			}
			return nil
		}},
		"ignored": {"pgx sql", givesWay, "", func(ctx context.Context) error { _ = runOnEither(ctx, credit); return nil }},
		"panic": {"pgx sql", givesWay, "", func(ctx context.Context) error {
			if err := runOnEither(ctx, credit); err != nil {
				panic(err)
			}
			return nil
		}},
		"queued":    {"pgx sql", givesWay, "", func(ctx context.Context) error { return postgres.Queue(ctx, credit) }},
		"savepoint": {"sql", givesWay, "", inSavepoint},
		"rows": {"pgx", givesWay, "", nested(func(ctx context.Context, part pgx.Tx) error {
			rows, _ := part.Query(ctx, credit+` RETURNING id`)
			_, err := pgx.CollectRows(rows, pgx.RowTo[int])
			return err
		})},
		"pipeline": {"pgx", givesWay, "", nested(func(ctx context.Context, part pgx.Tx) error {
			var batch pgx.Batch
			batch.Queue(credit)
			return part.SendBatch(ctx, &batch).Close()
		})},
		"retried": {"pgx", givesWay, "", func(ctx context.Context) error {
			for ctx.Err() == nil {
				if pgx.BeginFunc(ctx, txOf(ctx), func(part pgx.Tx) error { _, err := part.Exec(ctx, credit); return err }) == nil {
					return nil
				}
			}
			assert.ErrorIs(t, context.Cause(ctx), context.Canceled, "it must not have to wait for its timeout")
			return ctx.Err()
		}},
		"beside a function that catches": {"pgx", givesWay, catching, statement(credit)},
		"after a setting": {"pgx", givesWay, catching, func(ctx context.Context) error {
			return errors.Join(run(ctx, `SET LOCAL app.tenant = 'acme'`), run(ctx, credit))
		}},

		"savepoint in SQL": {"pgx", givesWay, "", inSavepoint},
		"function":         {"pgx sql", givesWay, catching, statement(`SELECT try_credit()`)},
		"trigger":          {"pgx sql", givesWay, catching, statement(`INSERT INTO payment VALUES (1)`)},
		"deferred trigger": {"pgx sql", waits, catching, statement(`INSERT INTO late_payment VALUES (1)`)},
		"queued function":  {"pgx", givesWay, catching, func(ctx context.Context) error { return postgres.Queue(ctx, `SELECT try_credit()`) }},
		"copy": {"pgx", givesWay, catching, func(ctx context.Context) error {
			_, err := txOf(ctx).CopyFrom(ctx, pgx.Identifier{"payment"}, []string{"cents"}, pgx.CopyFromRows([][]any{{1}}))
			return err
		}},
		"block": {"pgx sql pq", givesWay, "", statement(`DO $$ BEGIN ` + credit + `; EXCEPTION WHEN OTHERS THEN NULL; END $$`)},
		"connection": {"pgx", givesWay, "", nested(func(ctx context.Context, part pgx.Tx) error {
			_, err := part.Conn().Exec(ctx, credit)
			return err
		})},
		"own timeout": {"pgx sql", givesWay, "", func(ctx context.Context) error {
			return errors.Join(runOnEither(ctx, `SET LOCAL lock_timeout = '1h'`), runOnEither(ctx, credit))
		}},
		"connection behind a savepoint": {"pgx", givesWay, "", func(ctx context.Context) error {
			err := run(ctx, `SAVEPOINT early`)
			conn := txOf(ctx).Conn()
			if _, again := conn.Exec(ctx, `ROLLBACK TO early`); err != nil || again != nil {
				return errors.Join(err, again)
			}
			_, _ = conn.Exec(ctx, credit)
			if conn.PgConn().TxStatus() == 'E' {
				_, err = conn.Exec(ctx, `ROLLBACK TO early`)
			}
			return err
		}},
		"block that catches a cancel": {"pgx sql pq", givesWay, "", statement(`DO $$ BEGIN ` + credit + `; EXCEPTION WHEN query_canceled THEN NULL; END $$`)},
		"retried in SQL": {"pgx sql pq", givesWay, "", func(ctx context.Context) error {
			_ = runOnEither(ctx, `SAVEPOINT again`)
			for ctx.Err() == nil && runOnEither(ctx, credit) != nil {
				_ = runOnEither(ctx, `ROLLBACK TO again`)
			}
			return ctx.Err()
		}},
		"retried in vain": {"pgx sql pq", givesWay, "", func(ctx context.Context) error {
			for ctx.Err() == nil {
				if runOnEither(ctx, credit) == nil {
					return nil
				}
			}
			assert.ErrorIs(t, context.Cause(ctx), context.Canceled, "it must not have to wait for its timeout")
			return ctx.Err()
		}},
		"hidden errors": {"pq", givesWay, "", inSavepoint},
	} {
		for driver := range strings.FieldsSeq(one.drivers) {
			t.Run(name+"/"+driver, func(t *testing.T) {
				b := copiedBed(t, accounts, one.tables)
				b.publish("o1", "o2", "o3", "o4")
				defer b.lockAccount(func() bool { return b.hasGivenWay() || !one.givesWay && b.hasWaiting("200ms") })()
				b.consume(b.storeWith(driver), 100, func(ctx context.Context, msg *message.Message) error {
					if err := runOnEither(ctx, bill, id(msg)); err != nil || id(msg) != "o3" {
						return err
					}
					return one.credit(ctx)
				}, oneAttempt, leavesNoState)
				require.Equal(t, "o1 o2 o3 o4; cents: 0 1", b.invoices()+"; cents: "+b.list(`SELECT cents FROM account`))
				require.Equal(t, map[string]int{"claimed": 4}, b.events)
				require.Equal(t, one.givesWay, b.hasGivenWay(), b)
			})
		}
	}
}

// Nothing follows the last message's queue but COMMIT, and a pool of one leaves no connection to the watchdog.
func TestBatch_WhoseWaitIsHardToSeeGivesWay(t *testing.T) {
	t.Parallel()
	for _, connections := range []int32{1, 4} {
		t.Run(fmt.Sprint(connections), func(t *testing.T) {
			b := copiedBed(t, accounts, catching)
			config := b.own.Config()
			config.MaxConns = connections
			pool, err := pgxpool.NewWithConfig(t.Context(), config)
			require.NoError(t, err)
			t.Cleanup(pool.Close)
			st, err := postgres.New(pool, postgres.Config{})
			require.NoError(t, err)
			b.publish("o1", "o2", "o3", "o4")
			defer b.lockAccount(b.hasGivenWay)()
			b.consume(st, 100, func(ctx context.Context, msg *message.Message) error {
				if err := run(ctx, bill, id(msg)); err != nil || id(msg) != "o4" {
					return err
				}
				return postgres.Queue(ctx, `SELECT try_credit()`)
			}, oneAttempt)
			require.Equal(t, "o1 o2 o3 o4; cents: 0 1", b.invoices()+"; cents: "+b.list(`SELECT cents FROM account`))
		})
	}
}

func TestHandle_ThatReplacesASerializationFailureUsesNoAttempt(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			b := copiedBed(t, accounts)
			b.publish("o1")
			rival := sync.OnceFunc(func() { _, err := b.own.Exec(t.Context(), credit); assert.NoError(t, err) })
			b.consume(b.storeOn(driver), 1, func(ctx context.Context, _ *message.Message) error {
				if rival(); runOnEither(ctx, credit) != nil {
					return errors.New("no such account")
				}
				return nil
			}, oneAttempt, func(c *consumer.Config) { c.Isolation = sql.LevelRepeatableRead })
			require.Equal(t, "0 2", b.list(`SELECT cents FROM account`))
		})
	}
}

func TestHandleAll_ThatIgnoresALockErrorInASavepointRunsAgain(t *testing.T) {
	t.Parallel()
	for driver, optional := range map[string]func(context.Context) error{
		"sql": inSavepoint,
		"pgx": nested(func(ctx context.Context, part pgx.Tx) error { _, err := part.Exec(ctx, credit); return err }),
	} {
		t.Run(driver, func(t *testing.T) {
			b := copiedBed(t, accounts)
			b.publish("o1", "o2", "o3", "o4")
			defer b.lockAccount(b.hasGivenWay)()
			c := b.consumer(b.storeOn(driver), "billing", oneAttempt, leavesNoState)
			b.route(100, func(router *message.Router, sub message.Subscriber) {
				router.AddConsumerHandler("billing", "orders", sub, c.HandleAll(func(ctx context.Context, all []*message.Message) (err error) {
					for _, msg := range all {
						if err = errors.Join(err, runOnEither(ctx, bill, id(msg))); id(msg) == "o4" {
							err = errors.Join(err, optional(ctx))
						}
					}
					return err
				}))
			})
			require.Equal(t, "o1 o2 o3 o4; cents: 0 1", b.invoices()+"; cents: "+b.list(`SELECT cents FROM account`))
		})
	}
}

func TestBatch_CommitsEarlyIfAnotherTransactionWaitsForIt(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql", "pq"} {
		t.Run(driver, func(t *testing.T) {
			b := copiedBed(t, accounts)
			b.publish("o1", "o2", "o3", "o4")
			var other sync.WaitGroup
			b.consume(b.storeWith(driver), 100, func(ctx context.Context, msg *message.Message) error {
				if id(msg) == "o2" {
					if err := runOnEither(ctx, credit); err != nil {
						return err
					}
					other.Go(func() { _, err := b.own.Exec(t.Context(), credit); assert.NoError(t, err) })
					assert.Eventually(t, func() bool { return b.hasWaiting("30ms") }, patience, 5*time.Millisecond)
				}
				return runOnEither(ctx, bill, id(msg))
			}, oneAttempt, leavesNoState)
			other.Wait()
			require.Equal(t, "o1 o2 o3 o4; cents: 0 2", b.invoices()+"; cents: "+b.list(`SELECT cents FROM account`))
			require.Equal(t, "o2", b.list(`SELECT order_id FROM invoice WHERE written = (SELECT written FROM invoice WHERE order_id = 'o2')`))
		})
	}
}

// A role that may not see who waits loses one batch.
func TestBatch_GoesOnIfItMayNotLookForOthers(t *testing.T) {
	b := copiedBed(t, `CREATE FUNCTION pg_catalog.pg_stat_get_activity(text) RETURNS void LANGUAGE sql AS ''`) // a call with NULL now finds this
	b.publish(strings.Fields("o1 o2 o3 o4 o5 o6 o7 o8 o9")...)
	b.consume(b.store(), 100, func(ctx context.Context, msg *message.Message) error {
		return errors.Join(run(ctx, `SELECT pg_sleep(0.025)`), run(ctx, bill, id(msg)))
	}, oneAttempt)
	require.Equal(t, "o1 o2 o3 o4 o5 o6 o7 o8 o9", b.invoices())
	require.Contains(t, b.wholeLog(), "look for transactions that wait")
	require.True(t, b.shared())
}
