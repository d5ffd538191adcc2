package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// These tests let the handle meet goroutines, the handler's own transaction, the end of its context, and the other kinds of consumer.

func (j *joined) consumer(config consumer.Config) *consumer.Consumer {
	config.Name, config.Key, config.NackDelay, config.Logger = "billing", consumer.MessageUUID(), -1, j.logger()
	billing, err := consumer.New(j.st, config)
	require.NoError(j.t, err)
	return billing
}

func TestJoined_TransactionsOfGoroutinesLoseNoUpdate(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.NoError(t, insert(t.Context(), j.db, "o1"))
		require.NoError(t, j.handle(func(ctx context.Context) error {
			var all sync.WaitGroup
			for range 8 {
				all.Go(func() {
					assert.NoError(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
						var cents int
						read := tx.QueryRowContext(ctx, `SELECT cents FROM invoices FOR UPDATE`).Scan(&cents)
						return errors.Join(read, errorOf(tx.ExecContext(ctx, `UPDATE invoices SET cents = $1`, cents+100)))
					}))
					assert.NoError(t, errorOf(j.db.ExecContext(ctx, credit)))
					assert.Error(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error { return insert(ctx, tx, "o1") }))
				})
			}
			all.Wait()
			return nil
		}))
		var cents int
		require.NoError(t, j.pool.QueryRow(t.Context(), `SELECT cents FROM invoices`).Scan(&cents))
		require.Equal(t, 1700, cents)
	})
}

func TestJoined_AStatementThatWaitsForAnotherGoroutineSaysSo(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.ErrorContains(t, j.handle(func(ctx context.Context) error {
			return inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
				short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
				defer cancel()
				ended := make(chan error)
				go func() { ended <- errors.Join(insert(ctx, tx, "inside"), insert(short, j.db, "beside")) }()
				return <-ended
			})
		}), "has waited for the transaction of another goroutine")
		j.has()
	})
}

func TestJoined_ARollbackUndoesNoWriteOfTheHandlersOwnTransaction(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		beside := func(id string, options *sql.TxOptions, end error) error {
			return j.handle(func(ctx context.Context) error {
				own, err := postgres.SQLTxFrom(ctx)
				require.NoError(t, err)
				_ = inOwn(ctx, j.db, options, func(tx *sql.Tx) error {
					require.NoError(t, tx.QueryRowContext(ctx, `SELECT 1`).Scan(new(int)))
					require.NoError(t, insert(context.Background(), own, id))
					return end
				})
				return j.st.Tx(own).Append(context.Background(), store.Message{Topic: "invoices"})
			})
		}
		require.ErrorContains(t, beside("undone", nil, io.EOF), "would also undo")
		require.NoError(t, beside("committed", nil, nil))
		require.NoError(t, beside("beside a reader", &sql.TxOptions{ReadOnly: true}, io.EOF))
		require.ErrorIs(t, j.handle(func(ctx context.Context) error {
			own, _ := postgres.SQLTxFrom(ctx)
			_ = errors.Join(insert(ctx, own, "by itself"), own.Commit())
			return nil
		}), store.ErrManagedTx)
		j.has("committed", "beside a reader")
		var events int
		require.NoError(t, j.pool.QueryRow(t.Context(), `SELECT count(*) FROM `+j.schema+`.outbox`).Scan(&events))
		require.Equal(t, 2, events)
	})
}

func TestJoined_ARepositoryMaySetSavepointsAfterAnEvent(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		ending := func(id, statement string) error {
			return j.handle(func(ctx context.Context) error {
				return inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
					require.NoError(t, errorOf(tx.ExecContext(ctx, `SAVEPOINT nested`)))
					require.NoError(t, outbox.Append(ctx, j.st, outbox.Message{Topic: "invoices"}))
					return errors.Join(errorOf(tx.ExecContext(ctx, statement)), insert(ctx, tx, id))
				})
			})
		}
		require.NoError(t, ending("o1", `SAVEPOINT another`))
		require.ErrorContains(t, ending("o2", `ROLLBACK TO nested`), "would also undo")
		j.has("o1")
	})
}

func TestJoined_AWriteThatItsEndedContextHasStoppedDoesNotCommitTheClaim(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		billing := j.consumer(consumer.Config{ShutdownGrace: time.Millisecond})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		handle := func(ctx context.Context) error {
			_ = insert(ctx, j.db, "first")
			_ = insert(ctx, j.db, "second")
			return nil
		}
		require.ErrorIs(t, client.Deliver(ctx, billing, firstOrder, func(ctx context.Context) error {
			stop()
			<-ctx.Done()
			return handle(ctx)
		}), context.Canceled)
		require.NoError(t, client.Deliver(t.Context(), billing, firstOrder, handle))
		j.has("first", "second")
	})
}

func TestJoined_AFailedHandlerLeavesNoLockOfItsSession(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.Error(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, errorOf(j.db.ExecContext(ctx, `SELECT pg_advisory_lock(hashtext(current_database()))`)))
			defer func() { _, _ = j.db.ExecContext(ctx, `SELECT pg_advisory_unlock(hashtext(current_database()))`) }()
			return errorOf(j.db.ExecContext(ctx, `SELECT 1 / 0`))
		}))
		var free bool
		require.NoError(t, j.pool.QueryRow(t.Context(), `SELECT pg_try_advisory_xact_lock(hashtext(current_database()))`).Scan(&free))
		require.True(t, free)
	})
}

func TestJoined_InObserveModeIsThePool(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		billing := j.consumer(consumer.Config{Mode: dedup.Observe})
		require.ErrorIs(t, client.Once(t.Context(), billing, firstOrder, func(ctx context.Context) error {
			strict := &sql.TxOptions{Isolation: sql.LevelSerializable}
			require.NoError(t, inOwn(ctx, j.db, strict, func(tx *sql.Tx) error { return insert(ctx, tx, "has failed") }))
			return io.EOF
		}), io.EOF)
		runs := 0
		require.ErrorIs(t, client.Once(t.Context(), billing, firstOrder, func(ctx context.Context) error {
			runs++
			require.Equal(t, 1, runs, "a failed COMMIT is returned")
			require.NoError(t, errorOf(postgres.SQLTxFrom(ctx)))
			_ = errors.Join(insert(ctx, j.db, "in the transaction"), errorOf(j.db.ExecContext(ctx, `SELECT 1 / 0`)))
			return nil
		}), store.ErrAborted)
		j.has("has failed")
	})
}

func TestJoined_ALeasedHandlersWriteOutsideOfItsSettlementIsRefusedUnlessItObserves(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		for _, mode := range []dedup.Mode{dedup.Enforce, dedup.Observe} {
			paying, err := consumer.NewLeased(j.st, consumer.LeasedConfig{
				Config: consumer.Config{Name: "paying", Key: consumer.MessageUUID(), Mode: mode, Logger: j.logger()}, Recovery: consumer.Manual(),
			})
			require.NoError(t, err)
			require.NoError(t, client.Deliver(t.Context(), paying, consumer.Delivery{Topic: "invoices", ID: string(mode)}, func(outer context.Context) error {
				require.NoError(t, j.db.QueryRowContext(outer, `SELECT 1`).Scan(new(int)))
				refusal := insert(outer, j.db, "outside "+string(mode))
				require.Equal(t, mode == dedup.Enforce, refusal != nil, "%v", refusal)
				return consumer.Settle(outer, func(own context.Context) error { return insert(own, j.db, string(mode)) })
			}))
		}
	})
}

func TestJoined_EachWriteWithoutTheContextIsRefusedHoweverRareItIs(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		none := context.Background()
		strays := ways(t, j.db)
		strays["with"] = func(ctx context.Context, id string) error {
			return j.db.QueryRowContext(ctx, `WITH made AS (`+insertInvoice+` RETURNING 1) SELECT count(*) FROM made`, id).Scan(new(int))
		}
		for name, write := range strays {
			billing, err := consumer.New(j.st, consumer.Config{Name: strings.ReplaceAll(name, " ", "-"), Key: consumer.NoMessages(), Logger: j.logger()})
			require.NoError(t, err)
			run := func(id string, handle func(context.Context) error) error {
				_, err := billing.Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: id}, handle)
				return err
			}
			j.log.Reset()
			for i := range 3 {
				require.NoError(t, run(fmt.Sprint(i), func(ctx context.Context) error {
					var request errgroup.Group // other code writes meanwhile
					request.Go(func() error { return write(none, fmt.Sprint(name, "request", i)) })
					return errors.Join(request.Wait(), write(ctx, fmt.Sprint(name, i)), j.db.QueryRowContext(none, `SELECT 1`).Scan(new(int)))
				}))
			}
			require.NoError(t, write(none, name+"after"))
			require.Empty(t, j.log.String(), name)

			refusal := run("rare", func(context.Context) error { _ = write(none, name+"secret"); return nil })
			require.ErrorContains(t, refusal, "the handler has run INSERT invoices without its context", name)
			require.NotContains(t, refusal.Error(), "secret")
			require.NoError(t, write(none, name+"secret"), "the refused one has left no row")
		}
	})
}
