package store

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// DeferralReader is the role of a store that shows operators what is deferred; see [Deferring]. It locks nothing and
// works with read-only privileges. [Forecast] has what concerns a dead letter. All methods are safe for concurrent use.
type DeferralReader interface {
	// Deferrals returns the state of each consumer that defers or has deferred, sorted by name. Its cost is bounded, since
	// each count stops at [MaxCount]. Beyond that, an age may be too low.
	Deferrals(ctx context.Context) ([]Deferrals, error)

	// FindDeferred returns up to 100 deferred messages of a claim, in the order in which they were deferred.
	FindDeferred(ctx context.Context, claim dedup.ClaimID) ([]DeferredState, error)
}

// DeferralOperator is the role of a store in which an operator can end the pause of deferred messages.
type DeferralOperator interface {
	// RetryDeferred makes the chosen messages due now, and returns how many. It leaves those alone that are due, taken,
	// held by a dead letter or behind another of their lane, and changes no count of attempts. If it has changed any, that
	// is recorded in the audit trail, if the store has one.
	RetryDeferred(ctx context.Context, order DeferralOrder) (count int64, err error)
}

// DeferralOrder chooses deferred messages.
type DeferralOrder struct {
	// Consumer is their consumer's name. Required.
	Consumer string
	// ClaimID, unless zero, chooses only the messages of that claim.
	ClaimID dedup.ClaimID
	// Who and Why are as in [Order]. Required, unless Dry is set.
	Who, Why string
	// Dry only counts.
	Dry bool
}

// VerbRetryDeferred is the verb of [DeferralOperator].RetryDeferred in the audit trail.
const VerbRetryDeferred = "retry deferred"

// Deferrals summarizes the deferred messages of a consumer. Durations are by the store's clock, and zero for none.
type Deferrals struct {
	// Consumer is the consumer's name.
	Consumer string
	// Messages counts them all, and Keys their lanes.
	Messages, Keys int64
	// Held counts the lanes that a dead letter holds, up to [MaxCount] of all consumers together. Behind counts the
	// messages that wait behind those letters.
	Held, Behind int64
	// Oldest is how long ago the oldest message was deferred.
	Oldest time.Duration
	// Retrying is the same of the oldest that is the first of its lane and does not hold it. RetryingClaim is its claim.
	Retrying      time.Duration
	RetryingClaim dedup.ClaimID
	// Overdue is the longest time that a message has been due without being taken.
	Overdue time.Duration
	// Unretried is the longest time that a message has been due while no process has tended its topic. A running process
	// keeps it below 4 minutes.
	Unretried time.Duration
}

// DeferredState is where a deferred message stands. It has nothing of the message's content.
type DeferredState struct {
	// Consumer is the consumer's name.
	Consumer string
	// At is when it was deferred or redriven, and Now the store's clock.
	At, Now time.Time
	// Due is when it may be taken next; zero if it holds its lane or is not the first there.
	Due time.Time
	// Taken means that a process has taken it, with a lease until Due. Redriven means that an operator has sent it.
	Taken, Redriven bool
	// Ahead and Behind count the earlier and the later messages of its lane, each up to [MaxCount].
	Ahead, Behind int64
	// First is the claim of the first message of its lane. HeldBy is the dead letter for which that holds the lane, or zero.
	First  dedup.ClaimID
	HeldBy [16]byte
}

// DeferredLane is the first deferred message of an ordering key. The later ones wait for it.
type DeferredLane struct {
	// DeferredState is that of the message. Its claim is First, which is zero if no handler takes its type.
	DeferredState
	// Topic is the topic of its subscription. Type is as in [Forecast].
	Topic, Type string
	// Attempts counts its failed runs.
	Attempts int
	// Tenant is that of its type, and Cause the error with which it last had to wait, with its data masked. Each is
	// empty if there is none, or if the message is encrypted and the store lacks the key.
	Tenant, Cause string
}
