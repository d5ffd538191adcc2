package handlers_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// These handlers send statements that the store can't see.

const lettersOfEndings = `SELECT message_id FROM oncebox.dead_letter WHERE reason LIKE '%may have committed%'`

func TestHandler_WhoseWriteOutlivesItsTransactionIsNotRepeated(t *testing.T) {
	t.Parallel()
	for _, wiring := range []string{"pgx singly", "pgx leased", "sql singly", "sql leased"} {
		t.Run(wiring, func(t *testing.T) {
			b := newBed(t)
			driver, how, _ := strings.Cut(wiring, " ")
			b.publish("o1:COMMIT", "o2:ROLLBACK", "fails1:COMMIT", "fails2:ROLLBACK")
			handle := func(ctx context.Context, msg *message.Message) error {
				way := map[string]string{"pgx": "conn:"}[driver]
				moveCarelessly(ctx, nil, "", fmt.Sprintf("%s%s|%[1]sINSERT INTO invoice VALUES ('%[3]s')", way, tag(msg), id(msg)))
				if strings.HasPrefix(id(msg), "fails") {
					return errors.New("no stock")
				}
				return nil
			}
			if how == "singly" {
				b.consume(b.storeOn(driver), 1, handle)
			} else {
				leased, err := consumer.NewLeased(b.storeOn(driver), consumer.LeasedConfig{Config: b.config("billing"), Recovery: consumer.SafeToRepeat(time.Hour)})
				require.NoError(t, err)
				b.route(1, func(router *message.Router, sub message.Subscriber) {
					router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
						return consumer.Settle(msg.Context(), func(ctx context.Context) error { return handle(ctx, msg) })
					}).AddMiddleware(leased.Middleware)
				})
				require.Equal(t, "indeterminate", b.list(`SELECT DISTINCT class FROM oncebox.dead_letter`))
			}
			require.Equal(t, "fails1 fails2 o1 o2", b.invoices())
			require.Equal(t, b.invoices(), b.list(lettersOfEndings))
		})
	}
}

func TestHandler_WhoseCommitGetsPastTheGuardLeavesADeadLetter(t *testing.T) {
	b := newBed(t)
	b.publish("closed", "named", "rows")
	b.consume(b.store(), 1, func(ctx context.Context, msg *message.Message) error {
		rows, _ := txOf(ctx).Query(ctx, `SELECT 1`)
		rows.Close()
		switch id(msg) {
		case "closed":
			moveCarelessly(ctx, nil, "", "conn:CLOSE ALL; COMMIT")
		case "named":
			_, _ = rows.Conn().Prepare(ctx, "finish", `COMMIT`)
			_ = run(ctx, "finish")
		case "rows":
			_, _ = rows.Conn().Exec(ctx, `COMMIT`)
		}
		return run(ctx, bill, id(msg))
	})
	require.Equal(t, "closed named rows", b.list(lettersOfEndings))
}

func TestBatch_WhoseCommitGetsPastTheGuardIsLogged(t *testing.T) {
	b := newBed(t)
	b.publish("o1", "o2", "o3:CLOSE ALL; COMMIT", "o4")
	b.consume(b.storeOn("sql"), 100, func(ctx context.Context, msg *message.Message) error {
		return runOnEither(ctx, "SELECT 1; "+tag(msg))
	}, leavesNoState)
	require.Contains(t, b.String(), "a handler has ended the transaction of its batch")
}

func TestConn_IsGuardedAfterTheRollbackOfItsSavepoint(t *testing.T) {
	b := newBed(t)
	_, err := b.consumer(b.store(), "billing").Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: "o1"}, func(ctx context.Context) error {
		part, err := txOf(ctx).Begin(ctx)
		require.NoError(t, err)
		conn := part.Conn()
		require.NoError(t, errors.Join(part.Rollback(ctx), run(ctx, bill, "o1")))
		_, err = conn.Exec(ctx, `COMMIT`)
		return err
	})
	require.ErrorIs(t, err, store.ErrManagedTx)
	require.Empty(t, b.invoices())
}

func TestSQLTx_DerivesIDsWithAnyContext(t *testing.T) {
	b := newBed(t)
	st, _ := b.sqlStore()
	for _, own := range []bool{true, false} {
		_, err := b.consumer(st, "billing").Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: "o1"}, func(ctx context.Context) error {
			tx, err := postgres.SQLTxFrom(ctx)
			if !own {
				ctx = t.Context()
			}
			event := store.Message{Topic: "invoices"}
			return errors.Join(err, st.Tx(tx).Append(ctx, event), st.Append(postgres.WithSQLTx(ctx, tx), event))
		})
		require.NoError(t, err)
		b.exec(`DELETE FROM oncebox.inbox`)
	}
	require.Equal(t, "2 2", b.list(`SELECT count(*) FROM oncebox.outbox GROUP BY message_id`))
}

func TestRole_ThatTheStoreHasNotExpectedCostsNoAttempt(t *testing.T) {
	t.Parallel()
	for _, wiring := range []string{"pgx returns", "pgx flattens", "pgx ignores", "sql returns", "sql flattens", "sql ignores"} {
		t.Run(wiring, func(t *testing.T) {
			b := newBed(t, `CREATE FUNCTION obey(command text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE command; END $$`)
			b.tenantRole()
			driver, how, _ := strings.Cut(wiring, " ")
			st := b.storeOn(driver)
			b.publish("o1")
			_, err := b.consumer(st, "other").Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: "checks"}, func(ctx context.Context) error {
				moveCarelessly(ctx, st, "", strings.Repeat("publish|", 100)+"publish")
				return nil
			})
			require.NoError(t, err)
			b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
				err := errors.Join(runOnEither(ctx, `SELECT obey($1)`, `SET LOCAL ROLE `+b.name+`_acme`), runOnEither(ctx, `SAVEPOINT part`),
					runOnEither(ctx, bill, id(msg)), st.Append(ctx, store.Message{Topic: "invoices"}))
				switch {
				case err == nil, how == "ignores":
					return nil
				case how == "flattens":
					return errors.New(err.Error())
				}
				return err
			}, oneAttempt)
			require.Equal(t, "o1; dead: ", b.invoices()+"; dead: "+b.dead())
		})
	}
}

func TestSQLTx_AWriteInAReadOnlySavepointIsLogged(t *testing.T) {
	b := newBed(t)
	_, db := b.sqlStore()
	st, err := postgres.NewSQL(db, postgres.Config{Logger: slog.New(slog.NewTextHandler(b, nil))})
	require.NoError(t, err)
	_, err = b.consumer(st, "billing").Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: "o1"}, func(ctx context.Context) error {
		return errors.Join(runOnEither(ctx, `SAVEPOINT a; SET TRANSACTION READ ONLY`), runOnEither(ctx, bill, "o1"), runOnEither(ctx, `ROLLBACK TO a`))
	})
	require.Error(t, err)
	require.Contains(t, b.String(), "read-only savepoint")
}
