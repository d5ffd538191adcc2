package store

import (
	"context"
	"errors"
	"time"
)

// ConsumerRetiring is the role of a [Watched] store in which an operator can declare that a consumer is no longer meant
// to run. Both methods are safe for concurrent use.
type ConsumerRetiring interface {
	// Retriers returns when each subscription has last tended its deferred messages, in any order. A store that is not
	// [Deferring] has none.
	Retriers(ctx context.Context) ([]RetrierState, error)

	// RetireConsumer sets [Settings].Retired in the stored reports of a consumer, retires groups, and records that in the
	// audit trail, if the store has one. A later report is stored as it comes. It leaves claims, versions, dead letters
	// and the contract alone, and does not check that the consumer has stopped. It is safe to repeat.
	//
	// Errors: [ErrNoRights], also in a dry run, and also if the caller could not save the consumer's contract.
	RetireConsumer(ctx context.Context, order RetireOrder) error
}

// RetrierState is the sign of life of a subscription that defers messages.
type RetrierState struct {
	// Consumer is the consumer's name, and Topic that of the subscription.
	Consumer, Topic string
	// At is when it has last tended its messages, by the store's clock. A running process does so at least every 4 minutes.
	At time.Time
}

// RetireOrder is an operator's request to retire a consumer, groups of streams, or both.
type RetireOrder struct {
	// Consumer is the consumer's name; empty if only groups are retired.
	Consumer string
	// Groups are from [Grouping].StreamGroups. Each keeps its position, but no longer keeps rows from being deleted,
	// until it reads again. For one that has moved since it was listed, nothing changes.
	Groups []StreamGroup
	// DropDeferred deletes the consumer's deferred messages, except those that hold a lane for a dead letter. Each gets an
	// entry in the audit trail.
	DropDeferred bool
	// Detail is that of the [TrailEntry], whose verb is [VerbRetire].
	Detail string
	// Who and Why are as in [Order]. Required, unless Dry is set.
	Who, Why string
	// Dry only checks the rights.
	Dry bool
}

// Validate checks the required fields.
func (o RetireOrder) Validate() error {
	switch {
	case o.Consumer == "" && (len(o.Groups) == 0 || o.DropDeferred):
		return errors.New("Consumer: missing")
	case o.Dry:
		return nil
	}
	return Order{Who: o.Who, Why: o.Why}.Validate()
}
