package membroker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/memlog"
)

// reader is one subscription.
type reader struct {
	member memlog.Member
	to     broker.Subscription
	lanes  *subscription.Lanes[memlog.Delivery] // without order, only their settings are used
}

// run stands by and reads in turns; see [subscription.Run].
func (r *reader) run(ctx, stopping, patience context.Context) {
	read := r.readWithoutOrder
	if r.member.Ordered {
		read = r.readInLanes
	}
	for stopping.Err() == nil {
		reading, interrupt := context.WithCancel(stopping)
		turn := r.member.AwaitTurn(reading, interrupt)
		if turn != nil {
			read(ctx, reading, patience, turn)
			turn.Leave()
		}
		interrupt()
	}
}

func (r *reader) readInLanes(ctx, reading, patience context.Context, turn *memlog.Turn) {
	// The log keeps the floor. The next turn delivers the acked messages above it again, which a Floor tells the source.
	source := r.lanes.Open(ctx, reading, patience, subscription.Hooks[memlog.Delivery]{Acked: turn.Ack, Floor: func(memlog.Delivery, bool) {}})
	defer source.Close()
	topic := feedback.SourceOf(r.to.Topic)
	for room := source.Room(); room > 0; room = source.Room() {
		fetched := turn.Fetch(reading, room)
		entries := make([]subscription.Entry[memlog.Delivery], len(fetched))
		for i, one := range fetched {
			entries[i] = subscription.Entry[memlog.Delivery]{One: one, Stamp: one.At, Place: topic.At(uint64(max(one.Offset, 0)) + 1)}
		}
		source.SetKeys(entries, r.to.OrderingKey, func(one memlog.Delivery) (*message.Message, bool) { return r.build(one, 0), one.Again })
		source.Put(entries...)
	}
}

// readWithoutOrder gives a nacked message back to the log, and goes on with the next.
func (r *reader) readWithoutOrder(ctx, reading, patience context.Context, turn *memlog.Turn) {
	output := r.lanes.Output
	handover := subscription.Handover[memlog.Delivery]{
		Output: output, Log: r.lanes.Log, Batch: r.lanes.Batch, NackDelay: nackDelay, Brake: output.Brake(), Returns: output.Brake() != nil,
		Message: func(ctx context.Context, one memlog.Delivery) *message.Message { return r.message(ctx, one, 0) },
		Settle: func(one memlog.Delivery, outcome subscription.Outcome, delay time.Duration) bool {
			switch outcome {
			case subscription.Acked:
				turn.Ack(one)
			case subscription.Nacked:
				turn.Nack(one, delay)
			default: // the turn is ending, and the next one gets the rest
				return false
			}
			return true
		},
	}
	for output.Gate().AwaitOpen(reading) {
		handover.Deliver(ctx, reading, patience, turn.Fetch(reading, handover.Room()))
	}
}

// message returns a delivery for the handler.
func (r *reader) message(ctx context.Context, one memlog.Delivery, nacks int) *message.Message {
	msg := r.build(one, nacks)
	msg.SetContext(ctx)
	consumer.WithStamp(msg, one.At, headers.NATS)
	flow.NoteOf(msg).Again = one.Again
	return msg
}

// build returns a copy of the message, with the ID and the metadata that consumer/nats would give it after so many nacks.
func (r *reader) build(one memlog.Delivery, nacks int) *message.Message {
	sequence, stamp := strconv.Itoa(one.Offset+1), one.At.UTC().Format(time.RFC3339Nano)
	msg := message.NewMessage(cmp.Or(one.ID, r.to.Topic+":"+sequence+"@"+stamp), slices.Clone(one.Payload))
	maps.Copy(msg.Metadata, one.Metadata)
	maps.Copy(msg.Metadata, message.Metadata{
		"nats_stream": r.to.Topic, "nats_subject": r.to.Topic, "nats_sequence": sequence, "nats_timestamp": stamp,
		"nats_delivered": strconv.Itoa(one.Count + nacks), "nats_msg_id": one.ID,
	})
	if one.ID == "" {
		delete(msg.Metadata, "nats_msg_id")
	}
	return msg
}
