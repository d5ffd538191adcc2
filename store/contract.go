package store

import (
	"context"
	"errors"
	"fmt"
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
