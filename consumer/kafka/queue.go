package kafka

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// queue holds the prefetched records of a partition. It pauses fetching at limit, and resumes at half of it.
type queue struct {
	limit     int
	client    *kgo.Client
	partition map[string][]int32

	mu      sync.Mutex // guards the rest
	records []*kgo.Record
	paused  bool
	filled  chan struct{} // has a value when there may be records
}

func newQueue(limit int, client *kgo.Client, topic string, partition int32) *queue {
	return &queue{
		limit: limit, client: client, partition: map[string][]int32{topic: {partition}}, filled: make(chan struct{}, 1),
	}
}

func (q *queue) put(records []*kgo.Record) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.records = append(q.records, records...)
	if len(q.records) >= q.limit && !q.paused {
		q.paused = true
		q.client.PauseFetchPartitions(q.partition)
	}
	select {
	case q.filled <- struct{}{}:
	default:
	}
}

// next waits for records and returns up to most of them, or nil when ctx is done.
func (q *queue) next(ctx context.Context, most int) []*kgo.Record {
	for ctx.Err() == nil {
		if records := q.take(most); records != nil {
			return records
		}
		select {
		case <-q.filled:
		case <-ctx.Done():
		}
	}
	return nil
}

func (q *queue) take(most int) []*kgo.Record {
	q.mu.Lock()
	defer q.mu.Unlock()
	var first []*kgo.Record
	if count := min(most, len(q.records)); count > 0 {
		first = slices.Clone(q.records[:count])
		clear(q.records[:count]) // so that the backing array does not keep them alive
		q.records = q.records[count:]
	}
	if q.paused && len(q.records) <= q.limit/2 {
		q.paused = false
		q.client.ResumeFetchPartitions(q.partition)
	}
	return first
}

// close drops the remaining records and resumes fetching, in case the partition is assigned again.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.records = nil
	if q.paused {
		q.paused = false
		q.client.ResumeFetchPartitions(q.partition)
	}
}
