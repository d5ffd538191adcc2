package mongodb_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestErase_KeepsALetterFromBeingStoredAgain(t *testing.T) {
	t.Parallel()
	b, order := replicaSet.bed(t), store.ErasureOrder{Place: "letters", Who: "ann", Why: "request 17"}
	deliver := b.deliverer(consumer.Config{}, func(context.Context) error { return dedup.Permanent(errors.New("no stock")) })
	require.NoError(t, deliver("1"))
	_, err := b.Search(t.Context(), order.Place, nil, func(piece store.Content) { order.Key = piece.Key })
	require.NoError(t, err)
	_, err = b.Erase(t.Context(), order)
	require.NoError(t, errors.Join(err, deliver("1")))
	letters, err := b.Letters(t.Context(), billing.Name, 10)
	require.NoError(t, err)
	require.Empty(t, letters)
}
