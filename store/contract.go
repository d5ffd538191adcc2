package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Contracts is the role of a store that keeps what each consumer of a service relies on, so that a later deployment can
// be compared with it. A contract has no time limit: no sweep, expiry or erasure touches it. Both methods are safe for
// concurrent use. Their errors include [ErrNoTables] and [ErrNoRights].
type Contracts interface {
	// Contracts returns the contract of every consumer, sorted by name. It sees every save that has returned.
	Contracts(ctx context.Context) ([]Contract, error)

	// SaveContract stores a contract if its Revision is one more than that of the stored one, or 1 if there is none.
	// Otherwise it changes nothing, and fails with [ErrConflict]. It does not register the consumer.
	SaveContract(ctx context.Context, contract Contract) error
}

// Lifecycle is the role of a store on which a service's consumers can be paused and rebuilt. Such a store deletes claims only in a sweep,
// and obeys [SweepOrder].Spare. All methods are safe for concurrent use.
//
// The store need not know of a rebuild: packages oncebox, outbox and saga drop what an earlier consumer has sent. They can't drop what
// a handler passes straight to a method of the store.
type Lifecycle interface {
	Contracts

	// Contract returns one contract, whose Revision is 0 if there is none. Each process may call it every second or two.
	Contract(ctx context.Context, name string) (Contract, error)

	// WatchContract watches for another revision of a contract, as the methods of [Idling] do. If news is nil, the caller must poll.
	WatchContract(ctx context.Context, name string, revision int64, every time.Duration) (news <-chan struct{}, stop func())

	// SaveAudited is SaveContract, and atomically adds an entry to the audit trail. Of that it takes Consumer, Verb, Who and Why, which
	// are required.
	SaveAudited(ctx context.Context, contract Contract, entry TrailEntry) error

	// PeekClaim reads the claim of any consumer, for the handler whose transaction ctx carries. It takes and registers nothing, and waits
	// for no connection. If no claim has committed, held is in flight while a deferred message waits for that claim, and otherwise nil.
	// With nil, forgotten is as from [Forgetting], and was read after the claim. Errors: [ErrNoTx].
	PeekClaim(ctx context.Context, claim Claim) (held *Held, forgotten time.Time, err error)
}

// MaxContractBytes is the largest size of [Contract].Terms. It fits into an item of DynamoDB.
const MaxContractBytes = 256 << 10

// Contract is the stored contract of one consumer.
type Contract struct {
	// Consumer is the consumer's name. Required.
	Consumer string
	// Revision counts the saves, from 1.
	Revision int64
	// Terms is a JSON object, which is preserved byte for byte. It has names from the program, and nothing of a message.
	Terms []byte
}

// Validate checks the required fields and the size.
func (c Contract) Validate() error {
	switch {
	case c.Consumer == "" || c.Revision < 1 || len(c.Terms) == 0:
		return errors.New("a contract needs a Consumer, a positive Revision and Terms")
	case len(c.Terms) > MaxContractBytes:
		return fmt.Errorf("the contract has %d bytes, more than %d", len(c.Terms), MaxContractBytes)
	}
	return nil
}
