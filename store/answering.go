package store

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
)

// Answering is the role of a store that commits a record, with its answer, in the transaction of a handler's writes. The
// records are those of [Records], so an endpoint keeps its keys if it changes from one role to the other.
type Answering interface {
	// BeginRecord opens a unit of work that holds the claim's key. It never waits for another such unit, and is safe for
	// concurrent use. No record is visible before the unit commits, and a rollback or a crash leaves all as it was.
	//
	// If the key has a record, or another unit holds it, the unit is nil. held is then that record, or [dedup.InFlight].
	// To run in place of a record that has expired or was released, pass it as over. If that has changed since, the error
	// wraps [ErrConflict]. Other errors are those of [Records.Take]; a new key may count for NewKeys only once it is committed.
	//
	// If the claim's Key is zero, the unit holds no key and stores no record. Its ID must then be random. If such a unit is a
	// [Tracking], it holds no connection until it is used.
	BeginRecord(ctx context.Context, claim RecordClaim, over *dedup.Record) (unit RecordUnit, held *HeldRecord, err error)
}

// RecordUnit is the unit of work of [Answering]. One goroutine ends it.
type RecordUnit interface {
	// Context is that of a [Unit].
	Context(parent context.Context) context.Context

	// Settle makes the record terminal, and commits it with all that was written. The ending has no letter, author or
	// version. Errors are those of [Unit.Commit], and [ErrConflict] after a deadlock or if [Records.Take] has taken the key
	// meanwhile. The unit has ended in any case.
	Settle(ctx context.Context, ending Ending) error

	// Rollback ends the unit without a record; after Settle it does nothing. Its error wraps [ErrConflict] or [ErrUnavailable]
	// if the store knows that the handler has met such a failure. It is marked by [dedup.Permanent] if some of the
	// handler's writes may have committed by themselves, as is that of Settle.
	Rollback(ctx context.Context) error
}
