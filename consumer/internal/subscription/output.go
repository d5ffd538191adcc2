package subscription

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/wiring"
)

// Outcome is the result of a delivery.
type Outcome int

// The outcomes.
const (
	// Acked: the handler acked it.
	Acked Outcome = iota
	// Nacked: the handler nacked it; it must be redelivered after a delay.
	Nacked
	// Unseen: the subscription stops, and it is to go back at once. No handler has seen it, or its handler is cut off from the store.
	Unseen
	// Abandoned: its handler is still running, and is waited for no longer.
	Abandoned
	// hung: its handler ignores its timeout, and is left behind. A [Handover] reports that as Nacked.
	hung
)

// Output is where a subscription's messages go.
type Output struct {
	messages  chan *message.Message
	abandoned *atomic.Int64
	wiring    wiring.Subscription
	room      atomic.Int32 // the handler's latest batch limit
	singly    atomic.Int64 // batching is suspended until then, in Unix nanoseconds
	hanging   hanging
	brake     *feedback.Brake
	gate      *feedback.Gate
	alone     sync.Once // logs that the handler takes no batches

	// These are for an outage of the store; see cutoff.go.
	told    feedback.Subscription
	doubted chan struct{} // has a value if the store is to be asked
	stays   atomic.Pointer[func() bool]
	faults  logs.Tally
}

// Brake returns one for [Handover].Brake if the subscription is a service's, and has none from its deferral. Otherwise it returns nil.
func (o *Output) Brake() *feedback.Brake { return o.brake }

// Gate returns that of the consumer, or nil. A [Handover] waits at it by itself.
func (o *Output) Gate() *feedback.Gate { return o.gate }

// roomFor returns how many messages the handler takes at once, from 1 to batch.
func (o *Output) roomFor(batch int) int {
	if time.Now().UnixNano() < o.singly.Load() {
		return 1
	}
	return max(1, min(batch, int(o.room.Load())))
}

// takesSingly reports whether the handler is known to take no batches for now.
func (o *Output) takesSingly(batch int) bool { return batch <= 1 || o.room.Load() == 1 }

// Send hands a message to its handler, and does not wait for the outcome. It reports false if the subscription stops.
func (o *Output) Send(stopping context.Context, msg *message.Message) bool {
	if stopping.Err() != nil {
		return false
	}
	select {
	case o.messages <- msg:
		return true
	case <-stopping.Done():
		return false
	}
}

// deliver delivers a message and waits for its ack or nack. away is the redelivery delay after a nack: the
// one that the consumer requests, or else nackDelay. members are the notes of the messages that it stands for, if it is a batch.
func (o *Output) deliver(stopping, patience context.Context, log *Log, msg *message.Message, nackDelay time.Duration, members ...*flow.Note) (became Outcome, away time.Duration) {
	asked := consumer.WithNackDelay(msg)
	note := flow.NoteOf(msg)
	note.NackDelay = nackDelay
	if !o.Send(stopping, msg) {
		return Unseen, 0
	}
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			o.doubt()
			if (note.Hangs() || slices.ContainsFunc(members, (*flow.Note).Hangs)) && o.hanging.leave(log, msg) {
				return hung, nackDelay
			}
		case <-msg.Acked():
			return Acked, 0
		case <-msg.Nacked():
			if note.NoStore.Load() {
				o.doubt()
			}
			return Nacked, asked.Or(nackDelay)
		case <-patience.Done():
			if errors.Is(context.Cause(patience), feedback.ErrCutOff) {
				return Unseen, 0
			}
			o.abandoned.Add(1)
			return Abandoned, 0
		}
	}
}
