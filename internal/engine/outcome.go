package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/oncebox/oncebox/internal/headers"
)

// Outcome is how a delivery has ended: with a reason to ack its message, or with an error that nacks it. The zero value nacks.
type Outcome struct {
	reason ackReason
	err    error
}

// ackReason is why a message needs no further delivery. [Outcome.Err] explains each.
type ackReason int

const (
	ackCommitted ackReason = iota + 1
	ackSettled
	ackReconciled
	ackRefused
	ackObserved
	ackDuplicate
	ackDeadLetter
	ackDeferred
	ackStale
	ackForestalled
	ackAbandoned
	ackRemoved
	ackUnwanted
	ackForeignRedrive
)

// Err returns nil if the message is to be acked, or the call has succeeded. Any error nacks the message.
//
// Invariant: no entrance acks a message for any other cause, alone or in a batch. A reason is given only after the write that it
// stands for has committed.
func (o Outcome) Err() error {
	switch o.reason {
	// The intent has ended.
	case ackCommitted: // the handler's writes, or its refusal of a saga's command, have committed with the claim
	case ackSettled: // a leased handler has succeeded, and its record is completed
	case ackReconciled: // a reconciler has found the effect of an earlier run, and the record is completed
	case ackRefused: // a leased handler has refused a saga's command, and the answer has committed with the record
	case ackObserved: // a leased handler has succeeded in observe mode, which relies on no record
	case ackDuplicate: // the claim or record was completed before, or in the same batch

	// The store has the whole message.
	case ackDeadLetter: // it waits for an operator
	case ackDeferred: // it waits for its retry, behind earlier messages of its key, or for a handler of its type

	// The message must not run.
	case ackStale: // a later version of its entity was applied
	case ackForestalled: // its compensation came first
	case ackAbandoned: // its outcome is recorded as unknown, and the consumer's recovery path is Abandon
	case ackRemoved: // an operator has dropped or erased its dead letter

	// The message is not for this consumer.
	case ackUnwanted: // the consumer ignores it
	case ackForeignRedrive: // it is the redriven letter of another consumer

	default:
		return cmp.Or(o.err, errNoOutcome)
	}
	return nil
}

// Acks reports whether [Outcome.Err] is nil.
func (o Outcome) Acks() bool { return o.Err() == nil }

var errNoOutcome = errors.New("the delivery has no outcome")

// ack reports the last event of a delivery, and returns the outcome that acks its message.
func (c *Core) ack(ctx context.Context, d *delivery, reason ackReason, event Event) Outcome {
	if isLog := d.source == headers.NATS || d.source == headers.Kafka; !isLog && (reason == ackDeadLetter || reason == ackDeferred) {
		c.roles.Fence.CommittedUnnamed() // no replay would bring the message back
	}
	c.tell(ctx, d, event)
	return Outcome{reason: reason}
}

// ackReplay acks a delivery whose verdict is Replay.
func (c *Core) ackReplay(ctx context.Context, d *delivery) Outcome {
	if d.turn.Stale {
		return c.ack(ctx, d, ackStale, d.event(EventStale))
	}
	return c.ack(ctx, d, ackDuplicate, d.event(EventDuplicate))
}

// DeferredByOther is the outcome of a message that another consumer of the same handler has deferred. Its retry passes both.
func DeferredByOther() Outcome { return Outcome{reason: ackDeferred} }

// RedrivenForOther is the outcome of a letter that was redriven for another consumer of the same handler.
func RedrivenForOther() Outcome { return Outcome{reason: ackForeignRedrive} }

// nacked returns the outcome that nacks a message, or fails a call.
func nacked(err error) Outcome { return Outcome{err: err} }
