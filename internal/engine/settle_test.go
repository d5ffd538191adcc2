package engine_test

import (
	"cmp"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

func TestObserve_CommitsNothingOfASettlementThatFails(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.describe = func(in *engine.Input) {
			in.Run = func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
				return store.Answer{}, engine.Settle(ctx, func(ctx context.Context) error { return cmp.Or(b.book(ctx, b.message("a")), errFlaky) })
			}
		}
		require.ErrorIs(b.t, b.try(message{id: "a"}), errFlaky)
		require.Empty(b.t, b.books())
	}, observes)
}
