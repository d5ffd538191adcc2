package databases_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	lockInvoice = `UPDATE invoices SET cents = cents`
	credit      = `UPDATE invoices SET cents = cents + 100`
)

type repairable interface {
	store.Inbox
	store.DeadLetters
	store.Forecasting
}

// halfMoved is a shop with one invoice, which a handler locks in its transaction and credits through a pool.
type halfMoved struct {
	*shop
	st     repairable
	lock   func(ctx context.Context) error
	credit func(ctx context.Context) error
}

func onEachStore(t *testing.T, test func(*testing.T, halfMoved)) {
	t.Parallel()
	for _, driver := range []string{"", "pgx", "postgres"} {
		t.Run("driver "+driver, func(t *testing.T) {
			t.Parallel()
			h := halfMoved{shop: open(t)}
			_, err := h.pool.Exec(t.Context(), `INSERT INTO invoices VALUES ('o1', 0)`)
			require.NoError(t, err)
			if driver == "" {
				h.st, err = postgres.New(h.pool, postgres.Config{Schema: h.schema})
				require.NoError(t, err)
				h.lock = func(ctx context.Context) error {
					tx, _ := postgres.TxFrom(ctx)
					return errorOf(tx.Exec(ctx, lockInvoice))
				}
				h.credit = func(ctx context.Context) error { return errorOf(h.pool.Exec(ctx, credit)) }
			} else {
				pool := h.sql(t, driver)
				st := h.onSQL(t, pool)
				db := st.Joined()
				defer db.Close()
				h.st, h.lock = st, func(ctx context.Context) error { return errorOf(db.ExecContext(ctx, lockInvoice)) }
				h.credit = func(ctx context.Context) error { return errorOf(pool.ExecContext(ctx, credit)) }
			}
			test(t, h)
		})
	}
}

func errorOf[T any](_ T, err error) error { return err }

func (h halfMoved) consumer(t *testing.T) *consumer.Consumer {
	billing, err := consumer.New(h.st, consumer.Config{
		Name: "billing", Key: consumer.MessageUUID(), HandlerTimeout: 3 * time.Second, MaxAttempts: 3, NackDelay: -1, HandlerLeavesNoState: true,
	})
	require.NoError(t, err)
	return billing
}

func (h halfMoved) credited(t *testing.T) (cents int) {
	require.NoError(t, h.pool.QueryRow(t.Context(), lockInvoice+` RETURNING cents`).Scan(&cents))
	return cents
}

func (h halfMoved) namesTheCause(t *testing.T) {
	t.Helper()
	require.Equal(t, 100, h.credited(t))
	letters, err := h.st.Letters(t.Context(), "billing", 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Contains(t, letters[0].Reason, "as a write through the pool does")
	forecasts, err := h.st.Forecast(t.Context(), letters)
	require.NoError(t, err)
	require.False(t, forecasts[0].Prospect.Sent())
	require.Contains(t, repair.WordsFor(forecasts[0]).Why, "may have committed")
}

var firstOrder = consumer.Delivery{Topic: "orders", ID: "o1"}

func TestHalfMoved_AWriteThatWaitsForTheHandlersOwnLockIsNotRepeated(t *testing.T) {
	onEachStore(t, func(t *testing.T, h halfMoved) {
		require.NoError(t, client.Deliver(t.Context(), h.consumer(t), firstOrder, func(ctx context.Context) error {
			return errors.Join(h.lock(ctx), h.credit(context.Background()))
		}))
		h.namesTheCause(t)
	})
}

func TestHalfMoved_NorIsOneOfABatch(t *testing.T) {
	onEachStore(t, func(t *testing.T, h halfMoved) {
		billing := h.consumer(t)
		handle := func(ctx context.Context) error { return errors.Join(h.lock(ctx), h.credit(context.Background())) }
		batch := consumer.NewBatch(t.Context(), nil, []*message.Message{message.NewMessage("o1", nil), message.NewMessage("o2", nil)})
		_, _ = billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg.Context()) })(batch)
		require.NoError(t, client.Deliver(t.Context(), billing, firstOrder, handle))
		h.namesTheCause(t)
	})
}

func TestHalfMoved_NorIsOneThatGivesUpBeforeTheHandler(t *testing.T) {
	onEachStore(t, func(t *testing.T, h halfMoved) {
		require.NoError(t, client.Deliver(t.Context(), h.consumer(t), firstOrder, func(ctx context.Context) error {
			if err := h.lock(ctx); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			return h.credit(ctx)
		}))
		require.LessOrEqual(t, h.credited(t), 100)
	})
}

func TestHalfMoved_AHandlerThatOnlyHangsIsRetried(t *testing.T) {
	onEachStore(t, func(t *testing.T, h halfMoved) {
		runs := 0
		require.NoError(t, client.Deliver(t.Context(), h.consumer(t), firstOrder, func(ctx context.Context) error {
			if runs++; runs > 1 {
				return nil
			}
			require.NoError(t, h.lock(ctx))
			require.Eventually(t, func() bool {
				return errorOf(h.pool.Exec(t.Context(), `SELECT FROM invoices FOR UPDATE NOWAIT`)) == nil
			}, patience, 50*time.Millisecond, "the server ends the idle transaction")
			return nil
		}))
		require.Equal(t, 2, runs)
	})
}
