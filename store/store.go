package store

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Base is the role that every backend has. All methods are safe for concurrent use.
type Base interface {
	// Quarantine stores a dead letter that has no claim of its own, or whose claim belongs
	// to another intent. Storing the same letter again only counts it.
	Quarantine(ctx context.Context, letter DeadLetter) error

	// Classify returns the class of err. It recognises the errors of the store's driver anywhere in the chain, and
	// falls back to [dedup.ClassOf].
	Classify(err error) dedup.Class

	// Now returns the time by the store's clock.
	Now(ctx context.Context) (time.Time, error)
}

// Consumer is a registered logical handler as a store knows it.
type Consumer struct {
	// Name is the consumer's stable name, at most 128 bytes.
	Name string
	// Retention is how long its claims are kept at least.
	Retention time.Duration
	// Shadow marks a consumer that only observes. Its claims are separate from real ones.
	Shadow bool
}

// Errors that every backend uses.
var (
	// ErrNoTx means that the context carries no transaction of this store: the code does
	// not run inside a handler, or its message came from another store.
	ErrNoTx = errors.New("no transaction in this context: call this inside a handler, with the message's context, " +
		"and as its consumer's store wants it: postgres.TxFrom for postgres.New, postgres.SQLTxFrom for postgres.NewSQL, memory.TxFrom for memory.New")
	// ErrTxClosed means that the handler's transaction was used after the handler returned.
	ErrTxClosed = errors.New("transaction is closed: it ends when the handler returns")
	// ErrManagedTx means that a handler tried to end the transaction that its claim is in.
	ErrManagedTx = errors.New("transaction is managed: it is committed or rolled back when the handler returns")
	// ErrOwnClaim means that a handler asked for the claim that it runs under.
	ErrOwnClaim = errors.New("claim is the handler's own: use the consumer and the key of the other intent")
	// ErrAborted means that a statement inside the transaction failed, so that it could not
	// be committed although the handler reported success.
	ErrAborted = errors.New("transaction is aborted: a statement failed and its error was not returned")
	// ErrUnknownOutcome means that the answer to COMMIT was lost.
	ErrUnknownOutcome = errors.New("commit outcome is unknown: the connection was lost before the answer")
	// ErrUnavailable means that the store is unreachable, is shutting down, or refuses a request for a reason
	// unrelated to the message, such as a missing grant.
	ErrUnavailable = errors.New("store is unavailable")
	// ErrNoTables means that some or all of the store's tables are missing. The wrapping error names the remedy.
	ErrNoTables = errors.New("tables are missing")
	// ErrFutureTime means that a key's stable time is more than a day ahead of the store's
	// clock.
	ErrFutureTime = errors.New("stable time is more than a day in the future: the sender's clock is wrong")
)
