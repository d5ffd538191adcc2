package handlers_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// The driver closes the connection when the context of a statement ends, which looks like an outage.
func TestSagaStep_ThatIgnoresItsOwnTimeoutIsCounted(t *testing.T) {
	onEitherDriver(t, func(b *bed, st sagaStore) {
		b.runSagas(st, "checkout", saga.Step[string]{Do: saga.Local(func(ctx context.Context, order *string) error {
			if err := runOnEither(ctx, bill, *order); err != nil {
				return err
			}
			short, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
			defer cancel()
			_ = runOnEither(short, `SELECT pg_sleep(60)`)
			return nil
		})}, "slow")
		require.Equal(b.t, "slow", b.sagas(store.SagaRolledBack))
		require.Empty(b.t, b.invoices())
	})
}
