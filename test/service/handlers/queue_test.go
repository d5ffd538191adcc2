package handlers_test

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestQueue_SurvivesTheDeferredRollbackOfACommittedSavepoint(t *testing.T) {
	b := newBed(t)
	b.publish("o1", "o2")
	b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error {
		part, err := txOf(ctx).Begin(ctx)
		if err != nil {
			return err
		}
		defer part.Rollback(ctx) // does nothing after Commit
		if err := part.Commit(ctx); err != nil {
			return err
		}
		return postgres.Queue(ctx, bill, id(msg))
	})
	require.Equal(t, "o1 o2", b.invoices(), "%v", b)
}

func TestQueue_IsNotDroppedByALaterStatementThatIsNeverSent(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3", "o4:slow", "o5")
		b.consume(b.store(), batch, func(ctx context.Context, msg *message.Message) error {
			if err := postgres.Queue(ctx, bill, id(msg)); err != nil || tag(msg) != "slow" {
				return err
			}
			optional, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			<-optional.Done() // a slow service has used up the time
			_ = run(optional, `UPDATE invoice SET note = 'enriched' WHERE order_id = $1`, id(msg))
			return nil
		})
		require.Equal(t, "o1 o2 o3 o4 o5", b.invoices(), "%v", b)
	})
}

func TestOutbox_IsNotDroppedByASavepointThatIsNeverSent(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3", "o4:slow", "o5")
		st := b.store()
		events := outbox.NewPublisher(st)
		b.consume(st, batch, func(ctx context.Context, msg *message.Message) error {
			event := message.NewMessage("", []byte(id(msg)))
			event.SetContext(ctx)
			if err := errors.Join(run(ctx, bill, id(msg)), events.Publish("invoices", event)); err != nil || tag(msg) != "slow" {
				return err
			}
			optional, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			<-optional.Done() // a slow service has used up the time
			// The manual's way to go on after a failure: a savepoint.
			_ = pgx.BeginFunc(optional, txOf(ctx), func(pgx.Tx) error { return nil })
			return nil
		})
		require.Equal(t, "o1 o2 o3 o4 o5", b.list(`SELECT convert_from(payload, 'UTF8') FROM oncebox.outbox`), "each invoice has its event: %v", b)
	})
}

func TestQueue_StatementFindsItsTableInTheSchemaThatWasSetBefore(t *testing.T) {
	t.Parallel()
	for _, enter := range []string{`SELECT set_config('search_path', $1, true)`, `SELECT enter($1)`} {
		for _, write := range []func(context.Context, string, ...any) error{postgres.Queue, run} {
			t.Run(enter, func(t *testing.T) {
				b := newBed(t, `CREATE SCHEMA acme`, `CREATE TABLE acme.ledger (order_id text)`,
					`CREATE FUNCTION enter(name text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('search_path', name, true) $$`)
				b.publish("o1:acme", "o2:acme")
				b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error {
					return errors.Join(postgres.Queue(ctx, enter, tag(msg)), write(ctx, `INSERT INTO ledger VALUES ($1)`, id(msg)))
				}, func(c *consumer.Config) { c.MaxAttempts = 1 })
				require.Equal(t, "o1 o2", b.list(`SELECT order_id FROM acme.ledger`), "dead: %s; %v", b.dead(), b)
			})
		}
	}
}

// hidden is an argument whose memory can't be copied.
type hidden struct{ text *string }

func (h hidden) Value() (driver.Value, error) { return *h.text, nil }

func TestQueue_KeepsArgumentsWhoseMemoryIsReused(t *testing.T) {
	t.Parallel()
	var (
		asBytes = func(text *string) func() any {
			buffer := make([]byte, 2)
			return func() any { copy(buffer, *text); return buffer }
		}
		asList = func(text *string) func() any {
			list := make([]*string, 1)
			return func() any { list[0] = text; return list }
		}
		asNamed = func(text *string) func() any {
			named := pgx.NamedArgs{}
			return func() any { named["id"] = *text; return named }
		}
	)
	for value, argument := range map[string]func(text *string) func() any{
		`convert_from($1, 'UTF8')`: asBytes,
		`($1::text[])[1]`:          asList,
		`@id`:                      asNamed,
		`$1`:                       func(text *string) func() any { return func() any { return text } },
		`$1::text`:                 func(text *string) func() any { return func() any { return hidden{text} } },
	} {
		t.Run(value, func(t *testing.T) {
			b := newBed(t)
			b.publish("o1", "o2", "o3", "o4")
			var text string
			next, args := argument(&text), make([]any, 1)
			b.consume(b.store(), 100, func(ctx context.Context, msg *message.Message) error {
				text = id(msg)
				args[0] = next()
				return postgres.Queue(ctx, `INSERT INTO invoice (order_id) VALUES (`+value+`)`, args...)
			})
			require.Equal(t, "o1 o2 o3 o4", b.invoices(), "%v", b)
			require.True(t, b.shared())
		})
	}
}

func TestQueue_IgnoredErrorOfAnotherStatementCostsNothing(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3")
		b.consume(b.store(), batch, func(ctx context.Context, msg *message.Message) error {
			err := postgres.Queue(ctx, bill, id(msg))
			_ = run(ctx, `SELECT $1::int`, 1<<40) // pgx sends nothing
			return err
		}, func(c *consumer.Config) { c.MaxAttempts = 1 })
		require.Equal(t, "o1 o2 o3", b.invoices(), "%v", b)
	})
}

func TestQueue_IsNotBoundByTheDeadlineOfTheNextStatement(t *testing.T) {
	b := newBed(t)
	b.publish("o1")
	b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error {
		if err := postgres.Queue(ctx, `INSERT INTO invoice (order_id) SELECT $1 FROM pg_sleep(3)`, id(msg)); err != nil {
			return err
		}
		brief, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		return run(brief, `SELECT 1`)
	}, func(c *consumer.Config) { c.MaxAttempts = 1 })
	require.Equal(t, "o1", b.invoices(), "%v", b)
}

func TestQueue_FollowsAColumnThatWasWidened(t *testing.T) {
	b := newBed(t, `CREATE TABLE amount (cents int)`)
	st := b.store(func(c *pgxpool.Config) { c.MaxConns = 1 })
	queue := func(cents int64) func(context.Context, *message.Message) error {
		return func(ctx context.Context, _ *message.Message) error {
			return postgres.Queue(ctx, `INSERT INTO amount VALUES ($1)`, cents)
		}
	}
	b.publish("o1")
	b.consume(st, 1, queue(1))
	b.exec(`ALTER TABLE amount ALTER cents TYPE bigint`)
	b.publish("o2")
	b.consume(st, 1, queue(1<<40))
	require.Equal(t, "1 1099511627776", b.list(`SELECT cents FROM amount`), "%v", b)
}

func TestQueue_ThatHasNotRunForbidsCommitOnDatabaseSQL(t *testing.T) {
	b := newBed(t)
	b.publish("o1")
	st, _ := b.sqlStore()
	b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
		late, cancel := context.WithDeadline(ctx, time.Time{})
		defer cancel()
		_ = postgres.Queue(late, bill, id(msg))
		return nil
	})
	require.Equal(t, "; dead: o1", b.invoices()+"; dead: "+b.dead())
}

func TestQueue_SlowStatementHasTheHandlersTime(t *testing.T) {
	b := newBed(t)
	b.publish("o1")
	st, err := postgres.New(b.pool(), postgres.Config{EndTimeout: time.Second}) // as 12 s are to the default of 10 s
	require.NoError(t, err)
	b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
		return postgres.Queue(ctx, `INSERT INTO invoice (order_id) SELECT $1 FROM pg_sleep(1.5)`, id(msg))
	})
	require.Equal(t, "o1", b.invoices(), "%v", b)
}

func TestQueue_ArgumentOutOfRangeIsCountedAfterASavepointToo(t *testing.T) {
	t.Parallel()
	for _, savepoint := range []bool{false, true} {
		t.Run(fmt.Sprint("savepoint=", savepoint), func(t *testing.T) {
			b := newBed(t)
			b.publish("o1:odd", "o2")
			b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error {
				if savepoint {
					if err := pgx.BeginFunc(ctx, txOf(ctx), func(pgx.Tx) error { return nil }); err != nil {
						return err
					}
				}
				cents := int64(1250)
				if tag(msg) == "odd" {
					cents = 1 << 40
				}
				if err := postgres.Queue(ctx, bill, id(msg)); err != nil {
					return err
				}
				return run(ctx, `SELECT $1::int`, cents)
			})
			require.Equal(t, "o2; dead: o1", b.invoices()+"; dead: "+b.dead())
		})
	}
}
