package handlers_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// Moves of a handler that ignores all errors, by the ID of the order that makes them; see moveCarelessly. Those whose
// ID begins with "ok" leave the transaction open.
var (
	endingsOnEither = map[string]string{
		"ok-savepoint":   "SAVEPOINT a|SELECT 1/0|ROLLBACK TO a|write|publish",
		"ok-reset":       "write|publish|RESET ALL",
		"ok-words":       "write|SELECT '; COMMIT', CASE WHEN true THEN 1 END; SELECT $$; END$$|publish",
		"ok-atomic":      "write|CREATE OR REPLACE FUNCTION one() RETURNS int BEGIN ATOMIC SELECT 1; END|publish",
		"commit":         "write|publish|BEGIN; SELECT 1; COMMIT|queue",
		"commit-chain":   "write|commit and chain|publish",
		"rollback":       "write|publish|ROLLBACK",
		"rollback-first": "ROLLBACK|queue|publish",
		"rollback-chain": "write|publish|ROLLBACK AND CHAIN",
		"rollback-begin": "ROLLBACK; BEGIN|write|publish",
		"queued":         "queue|publish|queue:SELECT 1; END",
	}
	endingsOnPgx = map[string]string{
		"ok-conn":           "write|conn:SELECT 1|publish|conn:SELECT 2",
		"ok-conn-savepoint": "write|SAVEPOINT a|conn:SELECT 1|ROLLBACK TO a|publish",
		"ok-conn-aborted":   "write|SAVEPOINT a|SELECT 1/0|conn:ROLLBACK TO a|publish",
		"write-after":       "ABORT|write",
		"query":             "write|row:COMMIT",
		"batch":             "write|batch:END",
		"prepare":           "write|prepare:ROLLBACK",
		"conn-commit":       "write|conn:COMMIT|write|publish",
		"conn-commit-chain": "write|conn:COMMIT AND CHAIN|publish",
		"conn-rollback":     "conn:ROLLBACK|write|publish",
		"conn-chain":        "write|publish|conn:ROLLBACK AND CHAIN",
		"conn-begin":        "conn:ROLLBACK; BEGIN|write|publish",
		"conn-savepoint":    "SAVEPOINT a|conn:ROLLBACK AND CHAIN|write|publish",
	}
)

// moveCarelessly makes moves in the transaction of ctx. A move is a statement, perhaps after the way to send it.
func moveCarelessly(ctx context.Context, st store.Appender, order, moves string) {
	for move := range strings.SplitSeq(moves, "|") {
		switch way, statement, _ := strings.Cut(move, ":"); {
		case move == "write":
			_ = runOnEither(ctx, bill, order)
		case move == "queue":
			_ = postgres.Queue(ctx, bill, order)
		case move == "publish":
			event := message.NewMessage("", []byte(order))
			event.SetContext(ctx)
			_ = outbox.NewPublisher(st).Publish("invoices", event)
		case way == "queue":
			_ = postgres.Queue(ctx, statement)
		case way == "conn":
			_, _ = txOf(ctx).Conn().Exec(ctx, statement)
		case way == "row":
			_ = txOf(ctx).QueryRow(ctx, statement).Scan()
		case way == "prepare":
			_, _ = txOf(ctx).Prepare(ctx, "prepared", statement)
		case way == "batch":
			var batch pgx.Batch
			batch.Queue(`SELECT 1`)
			batch.Queue(statement)
			_ = txOf(ctx).SendBatch(ctx, &batch).Close()
		default:
			_ = runOnEither(ctx, move)
		}
	}
}

// endingsOn returns the moves for a driver, and the sorted IDs of the orders that must commit and fail.
func endingsOn(driver string) (moves map[string]string, committed, failed []string) {
	moves = maps.Clone(endingsOnEither)
	if driver == "pgx" {
		maps.Copy(moves, endingsOnPgx)
	}
	for _, order := range slices.Sorted(maps.Keys(moves)) {
		if strings.HasPrefix(order, "ok") {
			committed = append(committed, order)
		} else {
			failed = append(failed, order)
		}
	}
	return moves, committed, failed
}

func (b *bed) requireListed(want []string, query string) {
	b.t.Helper()
	require.ElementsMatch(b.t, want, strings.Fields(b.list(query)), "%s; %v", query, b)
}

const publishedOrders = `SELECT convert_from(payload, 'UTF8') FROM oncebox.outbox`

func TestHandler_ThatEndsItsTransactionByAStatementHasNoEffectAndIsCounted(t *testing.T) {
	t.Parallel()
	for _, wiring := range []string{"pgx singly", "pgx batched", "pgx all", "pgx leased", "sql singly", "sql batched", "sql leased"} {
		t.Run(wiring, func(t *testing.T) {
			b := copiedBed(t)
			driver, how, _ := strings.Cut(wiring, " ")
			moves, committed, failed := endingsOn(driver)
			for i, order := range failed { // each has a neighbour
				neighbour := fmt.Sprint("ok-", i)
				moves[neighbour], committed = "queue|publish", append(committed, neighbour)
				b.publish(neighbour, order)
			}
			b.publish(committed...)
			st := b.storeOn(driver)
			config := b.config("billing")
			config.MaxAttempts, config.HandlerLeavesNoState = 1, how == "batched"
			handle := func(ctx context.Context, msg *message.Message) error {
				moveCarelessly(ctx, st, id(msg), moves[id(msg)])
				return nil
			}
			switch how {
			case "leased":
				leased, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(time.Hour)})
				require.NoError(t, err)
				b.route(1, func(router *message.Router, sub message.Subscriber) {
					router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
						return consumer.Settle(msg.Context(), func(ctx context.Context) error { return handle(ctx, msg) })
					}).AddMiddleware(leased.Middleware)
				})
			case "all":
				all := b.consumer(st, "billing", oneAttempt).HandleAll(func(_ context.Context, msgs []*message.Message) error {
					for _, msg := range msgs {
						_ = handle(msg.Context(), msg)
					}
					return nil
				})
				b.route(100, func(router *message.Router, sub message.Subscriber) {
					router.AddConsumerHandler("billing", "orders", sub, all)
				})
			default:
				b.consume(st, map[string]int{"singly": 1, "batched": 100}[how], handle, func(c *consumer.Config) { *c = config })
			}
			b.requireListed(committed, `SELECT order_id FROM invoice`)
			b.requireListed(committed, publishedOrders)
			b.requireListed(failed, `SELECT message_id FROM oncebox.dead_letter WHERE reason LIKE '%transaction is managed%'`)
		})
	}
}

func TestSagaStep_ThatEndsItsTransactionByAStatementHasNoEffectAndIsCounted(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			b := copiedBed(t)
			st := b.storeOn(driver)
			moves, committed, failed := endingsOn(driver)
			b.runSagas(st.(sagaStore), "checkout", saga.Step[string]{Do: saga.Local(func(ctx context.Context, order *string) error {
				moveCarelessly(ctx, st, *order, moves[*order])
				return nil
			})}, slices.Concat(committed, failed)...)
			b.requireListed(committed, `SELECT order_id FROM invoice`)
			b.requireListed(committed, publishedOrders)
			want := make(map[store.SagaStatus][]string)
			for _, order := range failed {
				status := store.SagaRolledBack
				if strings.HasPrefix(order, "conn-") || driver == "sql" && order != "queued" { // the store has not seen the statement
					status = store.SagaStuck
				}
				want[status] = append(want[status], order)
			}
			for status, orders := range want {
				require.ElementsMatch(t, orders, strings.Fields(b.sagas(status)), status)
			}
		})
	}
}

func TestDo_FailsIfItsTransactionWasEnded(t *testing.T) {
	onEitherDriver(t, func(b *bed, st sagaStore) {
		billing := b.consumer(st, "billing")
		for _, moves := range []string{"write|ROLLBACK", "write|COMMIT", "SELECT 1/0|ROLLBACK; BEGIN|write"} {
			_, err := billing.Do(b.t.Context(), dedup.Key{Scope: dedup.Global, ID: moves}, func(ctx context.Context) error {
				moveCarelessly(ctx, nil, "o1", moves)
				return nil
			})
			require.ErrorIs(b.t, err, store.ErrManagedTx, moves)
		}
		require.Empty(b.t, b.invoices()+b.list(`SELECT claim_id FROM oncebox.inbox`))
	})
}

func TestConn_BeginsNoOtherTransactionAfterAFailedStatement(t *testing.T) {
	b := copiedBed(t)
	_, err := b.consumer(b.store(), "billing").Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: "o1"}, func(ctx context.Context) error {
		moveCarelessly(ctx, nil, "o1", "SELECT 1/0|conn:ROLLBACK AND CHAIN|write")
		return nil
	})
	require.ErrorIs(t, err, store.ErrAborted)
	require.Empty(t, b.invoices())
}

func TestWithTx_RefusesAStatementThatEndsIt(t *testing.T) {
	b := copiedBed(t)
	own, err := b.own.Begin(t.Context())
	require.NoError(t, err)
	ctx := postgres.WithTx(t.Context(), own)
	wrote, ended, asked := run(ctx, bill, "o1"), run(ctx, `SELECT 1; COMMIT`), txOf(ctx).QueryRow(ctx, `END`).Scan()
	require.NoError(t, errors.Join(wrote, own.Rollback(ctx)))
	require.ErrorIs(t, ended, store.ErrManagedTx)
	require.ErrorIs(t, asked, store.ErrManagedTx)
	require.Empty(t, b.invoices())
}
