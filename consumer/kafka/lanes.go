package kafka

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// inLane is a record with the worker of its partition.
type inLane struct {
	record *kgo.Record
	of     *worker
}

func (t *team) newLanes() *subscription.Lanes[inLane] {
	return &subscription.Lanes[inLane]{
		Output: t.output, Log: t.log,
		Concurrency: t.config.Concurrency, Batch: t.config.Batch, Window: t.config.Buffer, NackDelay: t.config.NackDelay,
		Message: func(ctx context.Context, one inLane, nacks int) *message.Message {
			return one.of.messageAfter(ctx, one.record, nacks)
		},
		Detach: func(one inLane) inLane { return inLane{detached(one.record), one.of} },
	}
}

// feed moves the records of a partition into the lanes, and marks their floor.
func (t *team) feed(ctx, stopping, patience context.Context, w *worker) {
	source := t.lanes.Open(ctx, stopping, patience, subscription.Hooks[inLane]{Floor: func(one inLane, through bool) {
		if !w.foreign.Load() {
			w.marks.mark(one.record, through)
		}
	}})
	defer source.Close()
	partition := feedback.SourceOf(t.topic + "/" + strconv.Itoa(int(w.marks.partition)))
	for w.line != nil {
		entries := make([]subscription.Entry[inLane], len(w.line))
		for i, record := range w.line {
			entries[i] = subscription.Entry[inLane]{
				One: inLane{record, w}, Stamp: record.Timestamp, Place: partition.At(uint64(max(record.Offset, 0))),
			}
		}
		w.line = nil
		t.setKeys(source, entries)
		source.Put(entries...)
		w.line = w.queue.next(stopping, source.Room())
	}
}

func (t *team) setKeys(of *subscription.Source[inLane], entries []subscription.Entry[inLane]) {
	if t.config.OrderingKey != nil {
		of.SetKeys(entries, t.config.OrderingKey, func(one inLane) (*message.Message, bool) { return Unmarshal(one.record), one.of.doubt.Load() > 0 })
		return
	}
	for i := range entries {
		entries[i].Key = string(entries[i].One.record.Key)
	}
}

// detached copies a record. The client cuts the records of a fetch, and their bytes, from shared arrays.
func detached(record *kgo.Record) *kgo.Record {
	own := *record
	own.Key, own.Value, own.Headers, own.Context = bytes.Clone(own.Key), bytes.Clone(own.Value), slices.Clone(own.Headers), nil
	for i, header := range own.Headers {
		own.Headers[i] = kgo.RecordHeader{Key: strings.Clone(header.Key), Value: bytes.Clone(header.Value)}
	}
	return &own
}
