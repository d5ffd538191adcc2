package handlers_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestRole_WithoutAnyRightOnTheStoreSendsAnEvent(t *testing.T) {
	t.Parallel()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec} {
		t.Run(mode.String(), func(t *testing.T) {
			b := newBed(t)
			b.tenantRole()
			b.publish("o1", "o2")
			st := b.store(func(c *pgxpool.Config) { c.ConnConfig.DefaultQueryExecMode = mode })
			events := outbox.NewPublisher(st)
			b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
				event := message.NewMessage("", nil)
				event.SetContext(ctx)
				return errors.Join(run(ctx, `SET LOCAL ROLE `+b.name+`_acme`), run(ctx, bill, id(msg)), events.Publish("invoices", event))
			})
			require.Equal(t, "o1 o2", b.invoices())
		})
	}
}

func TestRole_OfTheConnectionIsRestoredAfterManyBatchesOnDatabaseSQL(t *testing.T) {
	b := newBed(t)
	b.tenantRole()
	var orders []string
	for i := range 250 {
		orders = append(orders, fmt.Sprint("o", i))
	}
	b.publish(append(orders, "a1:acme", "z1", "z2", "z3", "z4")...)
	st, db := b.sqlStore()
	var before, after string
	require.NoError(t, db.QueryRow(`SELECT current_user`).Scan(&before))
	b.consume(st, 2, func(ctx context.Context, msg *message.Message) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err == nil && tag(msg) != "" {
			_, err = tx.ExecContext(ctx, `SET ROLE `+b.name+`_acme`)
		}
		if err == nil {
			_, err = tx.ExecContext(ctx, bill, id(msg))
		}
		return err
	}, leavesNoState)
	require.NoError(t, db.QueryRow(`SELECT current_user`).Scan(&after))
	require.True(t, b.shared())
	require.Equal(t, before, after, "the role of the pool's connection")
}

func TestRole_ThatAFunctionHasSetForTheConnectionStopsNothing(t *testing.T) {
	b := newBed(t)
	b.tenantRole()
	b.exec(`CREATE FUNCTION enter() RETURNS void LANGUAGE plpgsql AS $$ BEGIN SET ROLE {db}_acme; END $$`)
	b.publish("o1:acme", "o2", "o3")
	b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error {
		if tag(msg) != "" {
			if err := run(ctx, `SELECT enter()`); err != nil {
				return err
			}
		}
		return run(ctx, bill, id(msg))
	})
	require.Equal(t, "o1 o2 o3", b.invoices(), "%v", b)
	require.NotContains(t, b.String(), "unavailable")
}

func TestTimeout_OutsideDoesNotKeepAHangingMessageFromItsDeadLetter(t *testing.T) {
	b := newBed(t)
	b.publish("o1:hangs", "o2")
	c := b.consumer(b.store(), "billing", func(c *consumer.Config) { c.ShutdownGrace, c.HandlerTimeout = time.Hour, time.Hour })
	b.route(1, func(router *message.Router, sub message.Subscriber) {
		router.AddMiddleware(middleware.Timeout(time.Second))
		router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
			if tag(msg) == "hangs" {
				<-msg.Context().Done()
				return msg.Context().Err()
			}
			return run(msg.Context(), bill, id(msg))
		}).AddMiddleware(c.Middleware)
	})
	require.Equal(t, "o2; dead: o1", b.invoices()+"; dead: "+b.dead())
}

// Chain can't be used with HandleAll.
func TestHandleAll_PanicCanBecomeADeadLetter(t *testing.T) {
	b := newBed(t)
	b.publish("o1", "o2:poison", "o3")
	c := b.consumer(b.store(), "billing")
	b.route(100, func(router *message.Router, sub message.Subscriber) {
		router.AddConsumerHandler("billing", "orders", sub, c.HandleAll(func(ctx context.Context, all []*message.Message) error {
			for _, msg := range all {
				if tag(msg) == "poison" {
					panic("no customer")
				}
				if err := run(ctx, bill, id(msg)); err != nil {
					return err
				}
			}
			return nil
		})).AddMiddleware(middleware.Recoverer)
	})
	require.Equal(t, "o1 o3; dead: o2", b.invoices()+"; dead: "+b.dead())
}

func TestChain_NilMessageOfAHandlerIsCounted(t *testing.T) {
	b := newBed(t)
	b.publish("o1:nil", "o2")
	st := b.store()
	chain, err := consumer.Chain(b.consumer(st, "billing"), consumer.ChainConfig{})
	require.NoError(t, err)
	b.route(100, func(router *message.Router, sub message.Subscriber) {
		router.AddHandler("billing", "orders", sub, "invoices", outbox.NewPublisher(st), func(msg *message.Message) ([]*message.Message, error) {
			var event *message.Message
			if tag(msg) != "nil" {
				event = message.NewMessage("", nil)
			}
			return []*message.Message{event}, run(msg.Context(), bill, id(msg))
		}).AddMiddleware(chain...)
	})
	require.Equal(t, "o2; dead: o1", b.invoices()+"; dead: "+b.dead())
}

func TestHandler_ThatKeepsFailingInAWayThatLooksLikeAnOutageIsCounted(t *testing.T) {
	t.Parallel()
	const slow = `SELECT pg_sleep(600)`
	briefly := func(ctx context.Context, ask func(ctx context.Context)) {
		optional, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
		defer cancel()
		ask(optional)
	}
	for name, fail := range map[string]func(ctx context.Context) error{
		"ignores its own timeout": func(ctx context.Context) error {
			briefly(ctx, func(ctx context.Context) { _ = run(ctx, slow) })
			return nil
		},
		"goes on after its own timeout": func(ctx context.Context) error {
			briefly(ctx, func(ctx context.Context) { _ = run(ctx, slow) })
			return run(ctx, `SELECT 1`)
		},
		"ignores the timeout of rows": func(ctx context.Context) error {
			briefly(ctx, func(ctx context.Context) {
				rows, _ := txOf(ctx).Query(ctx, slow)
				rows.Close()
			})
			return nil
		},
		"database/sql: ignores its own timeout": func(ctx context.Context) error {
			tx, err := postgres.SQLTxFrom(ctx)
			briefly(ctx, func(ctx context.Context) { _, _ = tx.ExecContext(ctx, slow) })
			return err
		},
		"database/sql: goes on after its own timeout": func(ctx context.Context) error {
			tx, _ := postgres.SQLTxFrom(ctx)
			briefly(ctx, func(ctx context.Context) { _, _ = tx.ExecContext(ctx, slow) })
			_, err := tx.ExecContext(ctx, `SELECT 1`)
			return err
		},
		"writes while it reads rows": func(ctx context.Context) error {
			rows, _ := txOf(ctx).Query(ctx, `SELECT generate_series(1, 3)`)
			defer rows.Close()
			rows.Next()
			return run(ctx, `SELECT 1`)
		},
		"database/sql: writes while it reads rows": func(ctx context.Context) error {
			tx, _ := postgres.SQLTxFrom(ctx)
			rows, err := tx.QueryContext(ctx, `SELECT generate_series(1, 3)`) //nolint:rowserrcheck // the careless handler under test
			if err == nil {
				defer rows.Close()
				_, err = tx.ExecContext(ctx, `SELECT 1`)
			}
			return err
		},
		"has a NUL in its statement": func(ctx context.Context) error {
			return run(ctx, `SELECT $1`, pgx.QueryExecModeSimpleProtocol, "a\x00b")
		},
		"has too few arguments": func(ctx context.Context) error { return run(ctx, `SELECT $1, $2`, pgx.QueryExecModeExec, "a") },
		"ends its own session":  func(ctx context.Context) error { return run(ctx, `SELECT pg_terminate_backend(pg_backend_pid())`) },
		"cancels itself":        func(context.Context) error { return context.Canceled },
		"panics":                func(context.Context) error { panic("no customer") },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t)
			b.publish("o1:odd", "o2")
			var st store.Inbox = b.store()
			if strings.HasPrefix(name, "database/sql") {
				st, _ = b.sqlStore()
			}
			b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
				if err := postgres.Queue(ctx, bill, id(msg)); err != nil || tag(msg) == "" {
					return err
				}
				return fail(ctx)
			})
			require.Equal(t, "o2; dead: o1", b.invoices()+"; dead: "+b.dead())
		})
	}
}

func TestLeased_ThatKeepsFailingInAWayThatLooksLikeAnOutageIsCounted(t *testing.T) {
	t.Parallel()
	ignoresTimeout := func(ctx context.Context) error {
		return consumer.Settle(ctx, func(ctx context.Context) error {
			optional, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
			defer cancel()
			if tx, err := postgres.SQLTxFrom(ctx); err == nil {
				_, _ = tx.ExecContext(optional, `SELECT pg_sleep(600)`)
			} else {
				_ = run(optional, `SELECT pg_sleep(600)`)
			}
			return postgres.Queue(ctx, bill, "o1")
		})
	}
	for name, fail := range map[string]func(ctx context.Context) error{
		"cancels itself":                  func(context.Context) error { return context.Canceled },
		"ignores a timeout":               ignoresTimeout,
		"database/sql: ignores a timeout": ignoresTimeout,
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t)
			b.publish("o1")
			var st consumer.LeasedStore = b.store()
			if strings.HasPrefix(name, "database/sql") {
				st, _ = b.sqlStore()
			}
			leased, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: b.config("mails"), Recovery: consumer.SafeToRepeat(time.Hour)})
			require.NoError(t, err)
			b.route(1, func(router *message.Router, sub message.Subscriber) {
				router.AddConsumerHandler("mails", "orders", sub, func(msg *message.Message) error { return fail(msg.Context()) }).AddMiddleware(leased.Middleware)
			})
			require.Equal(t, "; dead: o1", b.invoices()+"; dead: "+b.dead())
		})
	}
}

func TestCommit_WorkThatOverrunsTheHandlersTimeIsCounted(t *testing.T) {
	t.Parallel()
	for name, slow := range map[string]string{
		"queued statement": `INSERT INTO invoice (order_id) SELECT $1 FROM pg_sleep(600)`,
		"deferred trigger": `INSERT INTO checked VALUES ($1)`,
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, `CREATE TABLE checked (order_id text)`,
				`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(600); RETURN NULL; END $$`,
				`CREATE CONSTRAINT TRIGGER slow AFTER INSERT ON checked INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION slow()`)
			b.publish("o1")
			b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error { return postgres.Queue(ctx, slow, id(msg)) },
				func(c *consumer.Config) { c.HandlerTimeout, c.MaxAttempts = 500*time.Millisecond, 1 })
			require.Equal(t, "; dead: o1", b.invoices()+"; dead: "+b.dead())
		})
	}
}

func TestKey_ThatPanicsMakesADeadLetter(t *testing.T) {
	b := newBed(t)
	b.publish("o1", "o2:odd", "o3")
	b.consume(b.store(), 100, func(ctx context.Context, msg *message.Message) error { return run(ctx, bill, id(msg)) }, func(c *consumer.Config) {
		c.Fingerprint = func(msg *message.Message) (none dedup.Fingerprint, _ error) {
			if tag(msg) != "" {
				panic("no amount")
			}
			return none, nil
		}
	})
	require.Equal(t, "o1 o3; dead: o2", b.invoices()+"; dead: "+b.dead())
}

func TestHandler_ThatLeavesRowsOpenOnDatabaseSQLIsNoOutage(t *testing.T) {
	b := newBed(t)
	b.publish("o1", "o2", "o3")
	st, _ := b.sqlStore()
	b.consume(st, 1, func(ctx context.Context, _ *message.Message) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		rows, err := tx.QueryContext(ctx, `SELECT generate_series(1, 3)`) //nolint:rowserrcheck,sqlclosecheck // the careless handler under test
		if err == nil {
			rows.Next()
		}
		return err
	})
	require.NotContains(t, b.String(), "unavailable/")
	require.Equal(t, "o1 o2 o3", b.list(`SELECT message_id FROM oncebox.dead_letter WHERE reason LIKE '%left rows open%'`))
}
