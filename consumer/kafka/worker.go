package kafka

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/headers"
)

// worker delivers the records of one partition, while this member owns it.
type worker struct {
	queue    *queue
	handover subscription.Handover[*kgo.Record]
	marks    *marks
	stop     context.CancelFunc // ends the deliveries; the running handler may finish
	cancel   context.CancelFunc // ends the contexts of its messages
	done     chan struct{}      // closed when it has ended
	foreign  atomic.Bool        // the partition may be another member's
	doubt    atomic.Int32       // see feedback.Note

	expects int64 // the offset at which the next fetch begins, or -1; only the team's run uses it

	// Only run uses the remaining fields.
	line    []*kgo.Record // taken from the queue, and not acked
	nacks   int           // of the first in line
	away    time.Duration // the delay before its redelivery
	leaving bool          // the line is left to the next owner
}

// newWorker returns a worker for a partition. The caller must set stop and cancel.
func (t *team) newWorker(client *kgo.Client, partition int32) *worker {
	w := &worker{
		queue: newQueue(t.config.Buffer, client, t.topic, partition),
		marks: newMarks(client, t.topic, partition),
		done:  make(chan struct{}),
	}
	w.handover = subscription.Handover[*kgo.Record]{
		Output: t.output, Log: t.log, Batch: t.config.Batch, NackDelay: t.config.NackDelay, Message: w.message, Settle: w.settle,
	}
	return w
}

// lose stops the worker, so that later acks are ignored. It reports whether the worker was still running.
func (w *worker) lose() (atWork bool) {
	defer w.cancel()
	defer w.stop()
	return !w.foreign.Swap(true)
}

// run delivers the records in the partition's order.
func (w *worker) run(ctx, stopping, patience context.Context) {
	for !w.leaving {
		if len(w.line) == 0 {
			if w.line = w.queue.next(stopping, w.handover.Ahead()); w.line == nil {
				return
			}
		}
		next := w.line
		if w.nacks > 0 { // later records wait for the nacked one
			if !deadline.Sleep(stopping, w.away) {
				return
			}
			next = next[:1]
		}
		w.handover.Deliver(ctx, stopping, patience, next)
	}
}

// message builds a new message for each delivery of a record.
func (w *worker) message(ctx context.Context, record *kgo.Record) *message.Message {
	if record == w.line[0] {
		return w.messageAfter(ctx, record, w.nacks)
	}
	return w.messageAfter(ctx, record, 0)
}

// messageAfter builds the message of a record that was nacked so many times.
func (w *worker) messageAfter(ctx context.Context, record *kgo.Record, nacks int) *message.Message {
	made := Unmarshal(record)
	made.Metadata[MetadataAttempt] = strconv.Itoa(1 + nacks)
	made.SetContext(headers.WithWire(ctx, made, wireOf(record)))
	consumer.WithStamp(made, record.Timestamp, "kafka")
	note := flow.NoteOf(made)
	note.Key, note.Doubt = string(record.Key), &w.doubt
	return made
}

// settle records the outcome of the first record in line, and reports whether the next may be delivered.
func (w *worker) settle(record *kgo.Record, became subscription.Outcome, away time.Duration) (goOn bool) {
	switch {
	case became == subscription.Nacked:
		if w.nacks, w.away = w.nacks+1, away; !w.foreign.Load() {
			w.marks.mark(record, false) // or the group would stay before the markers that lead up to the record
		}
		return false
	case became != subscription.Acked || w.foreign.Load():
		w.leaving = true
		return false
	}
	w.marks.mark(record, true)
	w.line, w.nacks = w.line[1:], 0
	return true
}

// marks tracks the handled offset of a partition, which the client commits periodically.
type marks struct {
	client *kgo.Client
	// all holds only this partition. It is reused because allocating a map per record would dominate the cost.
	all       map[string]map[int32]kgo.EpochOffset
	of        map[int32]kgo.EpochOffset
	partition int32

	mu     sync.Mutex  // guards the rest, and calls of mark
	open   *kgo.Record // the last record that was fetched, until it is handled
	marker *kgo.Record // the last marker after it, or nil
}

func newMarks(client *kgo.Client, topic string, partition int32) *marks {
	of := make(map[int32]kgo.EpochOffset, 1)
	return &marks{client: client, all: map[string]map[int32]kgo.EpochOffset{topic: of}, of: of, partition: partition}
}

// at returns the offsets that say that all before a record is handled, and if through is set, the record as well. They
// are valid until the next call.
func (m *marks) at(record *kgo.Record, through bool) map[string]map[int32]kgo.EpochOffset {
	next := kgo.EpochOffset{Epoch: record.LeaderEpoch, Offset: record.Offset}
	if through {
		next.Offset++
	}
	m.of[m.partition] = next
	return m.all
}

// fetched notes the records of a fetch, which ends with last. If that is a marker, the group passes it as soon as they are handled. Otherwise
// it would look behind for ever on a quiet topic.
func (m *marks) fetched(records []*kgo.Record, last *kgo.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(records) > 0 {
		m.open, m.marker = placeOnly(records[len(records)-1]), nil
	}
	switch {
	case !last.Attrs.IsControl():
	case m.open == nil:
		m.client.MarkCommitOffsets(m.at(last, true))
	default:
		m.marker = placeOnly(last)
	}
}

// placeOnly returns a record that does not keep its fetch in memory.
func placeOnly(of *kgo.Record) *kgo.Record {
	return &kgo.Record{LeaderEpoch: of.LeaderEpoch, Offset: of.Offset}
}

func (m *marks) mark(record *kgo.Record, through bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if through && m.open != nil && record.Offset == m.open.Offset {
		record, m.open, m.marker = cmp.Or(m.marker, record), nil, nil
	}
	m.client.MarkCommitOffsets(m.at(record, through))
}
