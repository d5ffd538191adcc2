package kafka

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestReceive_ReportsAGapOnlyIfRetentionHasPassedTheNextOffset(t *testing.T) {
	t.Parallel()
	for name, fetch := range map[string]struct {
		expects, logStart, first int64
		gap                      bool
	}{
		"the next record":          {5, 0, 5, false},
		"the oldest that is kept":  {5, 5, 5, false},
		"one is deleted":           {5, 6, 6, true},
		"the first is deleted":     {0, 1, 1, true},
		"compaction":               {5, 2, 9, false},
		"deleted during the fetch": {5, 6, 5, false},
		"a new group":              {-1, 6, 6, false},
	} {
		gap := false
		all := &team{atGap: func(context.Context) bool { gap = true; return true }}
		w := &worker{expects: fetch.expects, queue: newQueue(10, nil, "orders", 0), marks: newMarks(nil, "orders", 0)}
		all.receive(t.Context(), w, kgo.FetchPartition{LogStartOffset: fetch.logStart, Records: []*kgo.Record{{Offset: fetch.first}}})
		require.Equal(t, fetch.gap, gap, name)
		require.Equal(t, fetch.first+1, w.expects, name)
		require.Len(t, w.queue.take(10), 1, name)
	}
}
