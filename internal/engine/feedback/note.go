// Package feedback is what oncebox's own subscribers and the engine tell each other: a [Note] for each delivery, and a
// [Subscription] with its [Brake] for each subscription.
package feedback

import (
	"context"
	"crypto/sha256"
	"sync/atomic"
	"time"
)

// Note goes with one delivery. Its subscriber sets the fields before it delivers the message.
type Note struct {
	// Key is the ordering key. A message without one waits for no other.
	Key string
	// Lanes describes the lanes that deliver the message; nil if it has not come through any.
	Lanes *Lanes
	// Brake is that of the subscription, or nil.
	Brake *Brake
	// NackDelay is the subscriber's own delay after a nack; zero if unknown.
	NackDelay time.Duration
	// Place is where the broker keeps the message. Only lanes need it.
	Place Place
	// Again means that the broker has delivered the message before, so a process may have died of it.
	Again bool
	// Scarce means that the message has used up half of the returns that its broker allows. Last means that the broker is about to
	// delete it for its age or its returns, so that a nack would lose it.
	Scarce, Last bool
	// Marker means that the broker has written the message for its own books. It is acked, and reaches no handler.
	Marker bool
	// Doubt stands in for Again where the broker does not count deliveries. It is how many new messages of the source
	// may still be among those that its last owner was running when it died. Consumers count it down. Nil means 0.
	Doubt *atomic.Int32
	// Deadly is set if reading its ordering key keeps killing the process. It is the reason for its dead letter.
	Deadly error
	// Worker is the one that lanes have given the delivery, or nil.
	Worker Worker
	// KilledAt is the deadline of a function's call, as on AWS Lambda; zero elsewhere.
	KilledAt time.Time

	// NoStore is set by the engine before it nacks the message for an outage of the store.
	NoStore atomic.Bool

	outcome atomic.Int32
	hangsAt atomic.Pointer[time.Time]
}

// LastStartError is the cause with which a function cancels its messages when no further handler may start. Those that are
// running go on until Timeout.
type LastStartError struct{ Timeout time.Time }

func (*LastStartError) Error() string { return "the call of the function is near its deadline" }

// Unwrap makes it no fault of a message that was waiting.
func (*LastStartError) Unwrap() error { return context.Canceled }

// Worker is told by a leased consumer when a delivery only waits for the store, so that it can serve another key
// meanwhile.
type Worker interface {
	// Claim says that the claim is about to be taken.
	Claim()
	// Call reports whether the handler may run. It waits a moment for that; after false the message is to be nacked.
	Call(ctx context.Context) bool
	// Called must follow: the handler has returned, or will not run. If it has succeeded, only the settlement is left.
	Called(succeeded bool)
}

// Lanes is the state of a subscription's lanes when a delivery starts.
type Lanes struct {
	// Floor is the broker's timestamp of the oldest unfinished message of all sources; zero if it has none.
	Floor time.Time
	// Waiting is how many keys wait for a retry.
	Waiting int
	// Filled is the used share of the fullest window, from 0 to 1.
	Filled float64
}

// MayHaveKilled reports whether the message may have been running when a process died.
func (n *Note) MayHaveKilled() bool {
	return n.Again || n.Deadly != nil || n.Doubt != nil && n.Doubt.Load() > 0
}

// Outcome is what a delivery says about the health of its handler. An ack alone does not tell: duplicates, dead letters
// and deferred messages are acked too.
type Outcome int32

// The outcomes.
const (
	// Untold: no consumer that enforces its claims has had the message.
	Untold Outcome = iota
	// Worked: the handler has succeeded.
	Worked
	// Failed: the handler has failed. With lanes or deferral, a last attempt is Neutral.
	Failed
	// Neutral: anything else.
	Neutral
)

// Tell records the outcome of the delivery.
func (n *Note) Tell(outcome Outcome) {
	n.outcome.Store(int32(outcome))
	if outcome == Worked && n.Doubt != nil && n.Doubt.Load() > 0 {
		n.Doubt.Add(-1)
	}
}

// Outcome returns what was told last.
func (n *Note) Outcome() Outcome { return Outcome(n.outcome.Load()) }

// Place is a position at a broker: four bytes for its source, and six for a number that grows within that. The zero
// Place is unknown.
//
// Invariant: places are stored, so the layout never changes.
type Place [10]byte

// SourceOf returns the first place of a source, such as a partition.
func SourceOf(name string) (first Place) {
	sum := sha256.Sum256([]byte(name))
	copy(first[:4], sum[:])
	first[0] |= 1 // never zero
	return first
}

// At returns the place of the same source that has this number, of which 48 bits count.
func (p Place) At(number uint64) Place {
	for i := len(p) - 1; i >= 4; i, number = i-1, number>>8 {
		p[i] = byte(number & 0xff)
	}
	return p
}

// AtOrAfter reports whether p is in the same source as other, and not before it.
func (p Place) AtOrAfter(other Place) bool {
	return [4]byte(p[:4]) == [4]byte(other[:4]) && string(other[4:]) <= string(p[4:])
}
