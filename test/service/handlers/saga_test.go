package handlers_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// runSagas starts an instance of a saga of one step for each order, and runs them until each has ended or is parked.
func (b *bed) runSagas(st saga.Store, name string, step saga.Step[string], orders ...string) {
	b.t.Helper()
	step.Name, step.Retry = "bill", saga.Retry{MaxAttempts: 1}
	checkout, err := saga.New(st, saga.Definition[string]{Name: name, Steps: []saga.Step[string]{step}})
	require.NoError(b.t, err)
	for _, order := range orders {
		_, err := checkout.Start(b.t.Context(), dedup.Key{Scope: dedup.Global, ID: order}, order)
		require.NoError(b.t, err)
	}
	runner, err := saga.NewRunner(st, saga.RunnerConfig{PollMax: 50 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(b, nil))}, checkout)
	require.NoError(b.t, err)
	ctx, stop := context.WithTimeout(b.t.Context(), patience)
	ended := make(chan error, 1)
	go func() { ended <- runner.Run(ctx) }()
	defer func() {
		stop()
		require.NoError(b.t, <-ended)
	}()
	for _, order := range orders {
		_, err := checkout.Wait(ctx, dedup.Key{Scope: dedup.Global, ID: order})
		require.NoError(b.t, err, "%s stalls; completed: %s; %v", order, b.sagas(store.SagaCompleted), b)
	}
}

// sagas lists the keys of the instances that have a status.
func (b *bed) sagas(status store.SagaStatus) string {
	return b.list(`SELECT saga_key FROM oncebox.saga WHERE status = '` + string(status) + `'`)
}

// onlySaga returns the ID of the only instance.
func (b *bed) onlySaga() (instance dedup.ClaimID) {
	require.NoError(b.t, b.own.QueryRow(b.t.Context(), `SELECT id FROM oncebox.saga`).Scan((*[16]byte)(&instance)))
	return instance
}

// onEitherDriver runs a test with a store of each driver.
func onEitherDriver(t *testing.T, test func(b *bed, st sagaStore)) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			b := copiedBed(t, readOnlyTables)
			test(b, b.storeOn(driver).(sagaStore))
		})
	}
}

// sagaStore is a store of either driver.
type sagaStore interface {
	saga.Store
	store.Inbox
}

// The instance is saved after the step, so even a step that writes nothing more can't commit.
func TestSagaStep_ThatMakesItsTransactionReadOnlyIsCounted(t *testing.T) {
	onEitherDriver(t, func(b *bed, st sagaStore) {
		const failing = "late-event late-ignored late-queue late-rows late-write ok-function ok-set"
		var standby atomic.Int32
		b.runSagas(st, "checkout", saga.Step[string]{Do: saga.Local(func(ctx context.Context, order *string) error {
			if *order == "other-database" && standby.Add(1) <= 2 {
				return &pgconn.PgError{Code: "25006"}
			}
			if readOnlyHandlers[*order] == "" {
				return runOnEither(ctx, bill, *order)
			}
			return makeMoves(ctx, st, *order)
		})}, strings.Fields(failing+" other-database plain")...)
		require.Equal(b.t, failing, b.sagas(store.SagaRolledBack))
		require.Equal(b.t, "other-database plain", b.invoices())

		b.runSagas(st, "shipping", saga.Step[string]{Timeout: time.Hour, Do: saga.Command(func(ctx context.Context, _ *string) (outbox.Message, error) {
			return outbox.Message{Topic: "parcels"}, runOnEither(ctx, `SET TRANSACTION READ ONLY`)
		}, nil)}, "send")
		require.Equal(b.t, failing+" send", b.sagas(store.SagaRolledBack))
		require.Empty(b.t, b.list(`SELECT message_id FROM oncebox.outbox`))
	})
}

func TestSagaStep_OnAServerThatOnlyReadsIsNotCounted(t *testing.T) {
	b := copiedBed(t)
	b.runSagas(b.store(), "checkout", saga.Step[string]{Do: saga.Local(func(context.Context, *string) error { return nil })}, "o1")
	standby := b.store(func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["default_transaction_read_only"] = "on" })
	seen := store.Saga{ID: b.onlySaga(), Version: 2}
	for range 3 {
		_, err := standby.ChangeSaga(t.Context(), store.SagaLock{ID: seen.ID, Seen: &seen}, func(ctx context.Context, _ store.Saga) (store.SagaChange, error) {
			return store.SagaChange{}, run(ctx, bill, "o1")
		})
		require.ErrorContains(t, err, "25006")
		require.Equal(t, dedup.ClassInfrastructure, standby.Classify(err))
	}
}

// An answer changes its instance in a savepoint, whose rollback makes the transaction writable again.
func TestSagaChange_ThatMakesAHandlersTransactionReadOnlyIsCounted(t *testing.T) {
	onEitherDriver(t, func(b *bed, st sagaStore) {
		b.runSagas(st, "checkout", saga.Step[string]{Do: saga.Local(func(context.Context, *string) error { return nil })}, "o1")
		instance := b.onlySaga()
		b.publish("late-write", "ok-set")
		b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
			_, err := st.ChangeSaga(ctx, store.SagaLock{ID: instance}, func(ctx context.Context, now store.Saga) (store.SagaChange, error) {
				return store.SagaChange{State: now.SagaState, Definition: now.Definition, Data: now.Data, Event: "succeeded"}, makeMoves(ctx, st, id(msg))
			})
			return err
		})
		require.Equal(b.t, "late-write ok-set", b.list(`SELECT message_id FROM oncebox.dead_letter WHERE reason LIKE '%made it read-only%'`))
	})
}

func TestHandler_ThatCallsTheStoreAfterItEndedWritingIsCounted(t *testing.T) {
	onEitherDriver(t, func(b *bed, st sagaStore) {
		checkout, err := saga.New(st, saga.Definition[string]{Name: "checkout", Steps: []saga.Step[string]{
			{Name: "bill", Do: saga.Local(func(context.Context, *string) error { return nil })},
		}})
		require.NoError(b.t, err)
		undone := b.consumer(st, "reserving")
		b.publish("forestall", "start")
		b.consume(st, 1, func(ctx context.Context, msg *message.Message) error {
			key := dedup.Key{Scope: dedup.Global, ID: id(msg)}
			err := runOnEither(ctx, `SET TRANSACTION READ ONLY`)
			if err == nil && id(msg) == "start" {
				_, err = checkout.Start(ctx, key, "")
			} else if err == nil {
				_, err = undone.Forestall(ctx, key)
			}
			return err
		}, oneAttempt)
		require.Equal(b.t, "forestall start", b.list(`SELECT message_id FROM oncebox.dead_letter WHERE reason LIKE '%made it read-only%'`))
	})
}

func TestSagaStep_MaySwitchToATenant(t *testing.T) {
	onEitherDriver(t, func(b *bed, st sagaStore) {
		b.tenantRole()
		b.runSagas(st, "checkout", saga.Step[string]{Do: saga.Local(func(ctx context.Context, what *string) error {
			return errors.Join(runOnEither(ctx, `SET `+*what+` `+b.name+`_acme`), runOnEither(ctx, bill, *what))
		})}, "ROLE", "SESSION AUTHORIZATION")
		require.Equal(b.t, "ROLE SESSION AUTHORIZATION", b.invoices())
	})
}
