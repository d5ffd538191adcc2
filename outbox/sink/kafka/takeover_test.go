package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
)

// A broker without KIP-360 lets a producer connect although another owner has come since its takeover.
func TestTakeover_AProducerThatConnectsLateIsFencedByWhatWasPublishedSince(t *testing.T) {
	t.Parallel()
	late, marker := &bucket{fence: &fence{partition: 3, end: 10}}, &kgo.Record{Partition: 3, Offset: 20}
	require.NoError(t, late.checkUnchanged(nil, marker))
	require.NoError(t, late.checkUnchanged(&kgo.Record{Offset: 9}, marker))
	require.ErrorIs(t, late.checkUnchanged(&kgo.Record{Offset: 10}, marker), outbox.ErrFenced)
	require.ErrorIs(t, late.checkUnchanged(nil, &kgo.Record{Partition: 4}), outbox.ErrFenced, "the topic has got more partitions")
	late.resumed = true
	require.NoError(t, late.checkUnchanged(&kgo.Record{Offset: 10}, marker), "that is its own")
}
