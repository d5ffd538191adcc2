package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Inbox is the role of a store on the transactional path. All methods are safe for
// concurrent use. Errors of the database are classified by [Base.Classify].
type Inbox interface {
	Base

	// Begin opens a unit of work and takes the claim in it. If it gets the claim, held is nil. Otherwise held
	// describes the existing claim, unit is nil, and nothing is open. A shadow claim blocks nothing: its unit is
	// always returned, with held set if the claim was not taken.
	Begin(ctx context.Context, claim Claim) (unit Unit, held *Held, err error)

	// ClaimAlso takes a further claim in the transaction of ctx, without waiting. It commits atomically with the
	// unit's own claim. held is nil if the transaction now has the claim, possibly from an earlier call. Otherwise
	// held describes the existing claim, and the transaction stays usable. If that claim has failed, not even
	// [Repairs] can run its intent again once the transaction commits. Errors: [ErrNoTx], [ErrTxClosed],
	// [ErrOwnClaim], [ErrFutureTime].
	ClaimAlso(ctx context.Context, claim Claim) (held *Held, err error)

	// Fail counts a failed run of the handler, in a transaction of its own. When the class
	// is final or the attempt is the last one allowed, the claim is recorded as FAILED and
	// the letter stored in that same transaction.
	Fail(ctx context.Context, failure Failure) (Settlement, error)
}

// NoTransactions completes the [Inbox] of a backend that has no transactions: embed it beside the methods of [Base].
// Such a backend runs leased consumers, the HTTP guard and jobs. Whatever needs a transaction refuses it.
type NoTransactions struct{}

var errNoTransactions = fmt.Errorf("this store has no transactions (it embeds store.NoTransactions): %w", errors.ErrUnsupported)

// Begin returns an error that wraps [errors.ErrUnsupported].
func (NoTransactions) Begin(context.Context, Claim) (Unit, *Held, error) {
	return nil, nil, errNoTransactions
}

// ClaimAlso returns an error that wraps [errors.ErrUnsupported].
func (NoTransactions) ClaimAlso(context.Context, Claim) (*Held, error) { return nil, errNoTransactions }

// Fail returns an error that wraps [errors.ErrUnsupported].
func (NoTransactions) Fail(context.Context, Failure) (Settlement, error) {
	return Settlement{}, errNoTransactions
}

func (NoTransactions) noTransactions() {}

// HasTransactions reports whether st can open a unit of work, that is, whether it does not embed [NoTransactions]. A
// wrapper that holds the store as an interface hides the answer; then Begin tells.
func HasTransactions(st Inbox) bool {
	_, lacks := st.(interface{ noTransactions() })
	return !lacks
}

// Limited is the role of a store with limits. Consumers check their configuration against them at startup.
type Limited interface {
	// MaxUnits is how many units can be open at once; 0 for no limit.
	MaxUnits() int
	// MaxTimedRetention is the longest retention of a consumer whose keys have a stable
	// time; 0 for no limit.
	MaxTimedRetention() time.Duration
}

// Unit is one unit of work: an open transaction with a claim in it. It is used by one
// goroutine at a time, except for the transaction in its context, which the handler may
// share out as its driver allows. If it has the method Done of [Batch], consumers call that before they end the
// handler's context.
type Unit interface {
	// Context returns parent with the unit's transaction in it, for the handler.
	Context(parent context.Context) context.Context

	// Commit closes the transaction to the handler and commits it. Any error except [ErrUnknownOutcome] means that
	// nothing was committed. Only the values of ctx are used: cancelling it does not interrupt the commit, which has
	// its own timeout.
	Commit(ctx context.Context) error

	// Rollback closes the transaction to the handler and undoes it. After Commit it does nothing. A connection that
	// cannot be cleaned is closed instead of reused. [ErrUnavailable] means that the connection was already lost,
	// which may be what caused the handler's error. [ErrAborted] means that the handler has caused that loss itself.
	Rollback(ctx context.Context) error
}

// Claim is a delivery's request to handle an intent.
type Claim struct {
	// ID identifies the claim.
	ID dedup.ClaimID
	// Consumer is the logical handler that the claim belongs to.
	Consumer Consumer
	// At is the stable time of the intent; zero when its key has none. A shadow claim has
	// none.
	At time.Time
	// Fingerprint is stored with the claim; zero stores none.
	Fingerprint dedup.Fingerprint
	// Wait is how long to wait for a claim that is in flight. Zero means not at all, which
	// ties up no connection.
	Wait time.Duration
	// IdleTimeout ends a transaction that is idle for longer, so that a hung handler cannot hold its key. The
	// server's own limit is kept if it is between one and two times IdleTimeout, or if IdleTimeout is zero.
	IdleTimeout time.Duration
}

// Held describes an existing claim that Begin could not take.
type Held struct {
	// Record is the held claim, [dedup.InFlight] while its unit is open.
	Record dedup.Record
	// Now is the store's clock when it was read.
	Now time.Time
}

// Failure is a failed run of a handler.
type Failure struct {
	// Claim is the claim that the run held until its rollback.
	Claim Claim
	// Class is the class of the failure. Classes that are neither counted nor final are
	// refused: they are not the message's fault.
	Class dedup.Class
	// MaxAttempts is the number of the last attempt allowed, at least 1.
	MaxAttempts int
	// Letter is stored when the message is dead-lettered.
	Letter DeadLetter
}

// Settlement is the result of [Inbox.Fail].
type Settlement struct {
	// Attempts is how many runs have failed so far, this one included.
	Attempts int
	// Buried means that the claim is FAILED and the letter stored.
	Buried bool
	// Held is set when the claim could not be recorded as FAILED because another delivery
	// has completed it or is working on it; then nothing was buried.
	Held *Held
}
