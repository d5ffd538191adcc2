package handlers_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// readOnlyTables hide the end of writing in a function, and a write in COMMIT.
const readOnlyTables = `
CREATE FUNCTION freeze_books() RETURNS void LANGUAGE plpgsql AS $$ BEGIN SET LOCAL transaction_read_only = on; END $$;
CREATE TABLE checked (n int);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO invoice (order_id) VALUES ('audit'); RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON checked INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit()`

// readOnlyHandlers are moves of a handler, by the ID of the order that makes them. On plain pgx, those that begin
// with "ok" commit, and the others fail.
var readOnlyHandlers = map[string]string{
	"ok-set":        "publish; SET TRANSACTION READ ONLY",
	"ok-local":      "queue; publish; SET LOCAL transaction_read_only = on",
	"ok-function":   "publish; SELECT freeze_books()",
	"ok-savepoint":  "publish; SELECT freeze_books(); SAVEPOINT part",
	"late-event":    "SET TRANSACTION READ ONLY; publish",
	"late-queue":    "SELECT freeze_books(); queue",
	"late-write":    "SET TRANSACTION READ ONLY; write",
	"late-rows":     "SELECT freeze_books(); write and read",
	"late-ignored":  "SET TRANSACTION READ ONLY; write carelessly",
	"late-in-part":  "SET TRANSACTION READ ONLY; write in a savepoint",
	"late-deferred": "INSERT INTO checked VALUES (1); SET TRANSACTION READ ONLY",
	"late-both":     "publish; SELECT freeze_books(); publish again",
	"own-part":      "write in a read-only savepoint",
}

// makeMoves makes the moves of an order in the transaction of ctx, on either driver.
func makeMoves(ctx context.Context, st store.Appender, order string) error {
	exec := func(statement string, args ...any) error {
		if tx, err := postgres.SQLTxFrom(ctx); err == nil {
			_, err = tx.ExecContext(ctx, statement, args...)
			return err
		}
		return run(ctx, statement, args...)
	}
	for move := range strings.SplitSeq(readOnlyHandlers[order], "; ") {
		var err error
		switch move {
		case "publish", "publish again":
			event := message.NewMessage(order+strings.TrimPrefix(move, "publish"), nil)
			event.SetContext(ctx)
			err = outbox.NewPublisher(st).Publish("invoices", event)
		case "queue":
			err = postgres.Queue(ctx, bill, order)
		case "write":
			err = exec(bill, order)
		case "write carelessly":
			_ = exec(bill, order)
		case "write in a savepoint":
			err = errors.Join(exec(`SAVEPOINT part`), exec(bill, order), exec(`ROLLBACK TO part`))
		case "write in a read-only savepoint":
			err = errors.Join(exec(`SAVEPOINT part`), exec(`SELECT freeze_books()`), exec(bill, order), exec(`ROLLBACK TO part`))
		case "write and read":
			if rows, failed := txOf(ctx).Query(ctx, bill+` RETURNING 1`, order); errors.Is(failed, store.ErrNoTx) {
				err = exec(bill, order)
			} else {
				_, err = pgx.CollectRows(rows, pgx.RowTo[int])
			}
		default:
			err = exec(move)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eitherStore is a store of either driver.
type eitherStore interface {
	consumer.LeasedStore
	store.Appender
}

func (b *bed) storeOn(driver string) eitherStore {
	if driver == "pgx" {
		return b.store()
	}
	st, _ := b.sqlStore()
	return st
}

func TestHandler_ThatMakesItsTransactionReadOnlyEndsAsOnPlainPgx(t *testing.T) {
	t.Parallel()
	for _, wiring := range []string{"pgx singly", "pgx batched", "pgx leased", "sql singly", "sql leased"} {
		t.Run(wiring, func(t *testing.T) {
			b := newBed(t, readOnlyTables)
			driver, how, _ := strings.Cut(wiring, " ")
			dead := "late-both late-deferred late-event late-ignored late-in-part late-queue late-rows late-write"
			if driver == "pgx" { // database/sql does not show what happened in a savepoint
				dead += " own-part"
			}
			const committed = "ok-function ok-local ok-savepoint ok-set"
			b.publish(strings.Fields(committed + " " + dead)...)
			st := b.storeOn(driver)
			config := b.config("billing")
			config.MaxAttempts = 1 // so that no order may be counted that can commit
			if how == "leased" {
				leased, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(time.Hour)})
				require.NoError(t, err)
				b.route(1, func(router *message.Router, sub message.Subscriber) {
					router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
						return consumer.Settle(msg.Context(), func(ctx context.Context) error { return makeMoves(ctx, st, id(msg)) })
					}).AddMiddleware(leased.Middleware)
				})
			} else {
				b.consume(st, map[string]int{"singly": 1, "batched": 100}[how], func(ctx context.Context, msg *message.Message) error {
					return makeMoves(ctx, st, id(msg))
				}, func(c *consumer.Config) { *c = config })
			}
			require.Equal(t, committed, b.list(`SELECT message_id FROM oncebox.outbox`))
			require.Equal(t, "ok-local", b.invoices())
			require.Equal(t, dead, b.dead())
		})
	}
}

func TestHandler_WhoseOtherDatabaseIsReadOnlyIsNotCounted(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			b := newBed(t)
			b.publish("o1")
			standby, runs := &pgconn.PgError{Code: "25006"}, 0
			b.consume(b.storeOn(driver), 1, func(ctx context.Context, msg *message.Message) error {
				if runs++; runs < 3 {
					return standby
				}
				if runs < 5 { // the handler's own word holds even for its own transaction
					return dedup.NotNow(makeMoves(ctx, nil, "late-write"))
				}
				return postgres.Queue(ctx, bill, id(msg))
			}, func(c *consumer.Config) { c.MaxAttempts = 1 })
			require.Equal(t, "o1; dead: ", b.invoices()+"; dead: "+b.dead())
		})
	}
}

// No catalog shows what such a function does, and a savepoint makes the event go out before COMMIT.
func TestRole_ThatDynamicSQLHasSetKeepsNoEventFromASavepoint(t *testing.T) {
	b := newBed(t, `CREATE FUNCTION obey(command text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE command; END $$`)
	b.tenantRole()
	b.publish("o1")
	st := b.store()
	b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
		event := message.NewMessage(id(msg), nil)
		event.SetContext(ctx)
		return errors.Join(run(ctx, `SELECT obey($1)`, `SET LOCAL ROLE `+b.name+`_acme`), run(ctx, `SAVEPOINT part`),
			outbox.NewPublisher(st).Publish("invoices", event))
	})
	require.Equal(t, "o1", b.list(`SELECT message_id FROM oncebox.outbox`))
}
