package store

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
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

// NoTransactions completes the [Inbox] of a backend that has no transactions: embed it beside the methods of [Base].
// Such a backend runs leased consumers, the HTTP guard and jobs. Whatever needs a transaction refuses it. Its
// [Records.SettleRecord] should refuse a write with [errors.ErrUnsupported], since it can't commit one with the record.
// So consumer.Settle fails on it, and the messages of a handler with a topic to publish to are nacked before it runs.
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
	// ErrConflict means that another transaction was faster, on a store that does not wait for it. Nothing was committed,
	// and it is neither the message's fault nor an outage: a consumer runs the handler again after a short pause. It counts an
	// attempt only when conflicts have lasted for its HandlerTimeout.
	ErrConflict = errors.New("another transaction has changed the same data: run again")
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

// MaxReasonBytes bounds the text that says why a message was dead-lettered.
const MaxReasonBytes = 2048

// DeadLetter is a message that failed permanently or exhausted its retries, stored whole, with the reason. It
// can be run again once its cause is fixed.
type DeadLetter struct {
	// Consumer is the consumer that dead-lettered the message.
	Consumer Consumer
	// ClaimID is the message's claim; zero if the message had no usable key.
	ClaimID dedup.ClaimID
	// Scope is [Claim].Scope, by which a sharded store finds the claim in flight. Stores don't return it.
	Scope string `json:"-"`
	// Class is the class of the final failure.
	Class dedup.Class
	// Reason is the error's text, cut to [MaxReasonBytes]. It is for operators with access
	// to the table; the log has only its first line, masked.
	Reason string
	// Attempts is how many runs failed.
	Attempts int
	// Topic is the topic that the message came from, if known.
	Topic string
	// MessageID is the message's own id, as its broker or producer gave it; may be empty.
	MessageID string
	// Metadata is the message's metadata.
	Metadata map[string]string
	// Payload is the message's payload.
	Payload []byte
	// Holds is the message as it holds its lane until the letter is redriven or dropped. A [Deferring] store defers it in
	// the transaction that stores the letter, or marks it if it is there. It is nil for other letters, and in all that a
	// store returns.
	Holds *Deferred `json:"-"`
}

// StoredLetter is a dead letter as a store returns it.
type StoredLetter struct {
	DeadLetter
	// ID identifies the letter; see [DeadLetter.ID].
	ID [16]byte
	// Seen counts how often this letter was stored.
	Seen int
	// FirstAt and LastAt are when it was first and last stored, by the store's clock.
	FirstAt, LastAt time.Time
	// Unreadable wraps [ErrUnreadable] if Metadata and Payload could not be decrypted, and are empty for that.
	Unreadable error
}

// DeadLetters is the role of a store that keeps dead letters.
type DeadLetters interface {
	// Letters returns up to limit letters of the named consumer, newest first. The limit
	// must be from 1 to 1000.
	Letters(ctx context.Context, consumer string, limit int) ([]StoredLetter, error)
}

// ID returns the letter's id, which is the same whenever one consumer dead-letters the same message under the same
// claim. Metadata is excluded, because brokers change it on redelivery. The exception is a message without an id:
// metadata may be all that distinguishes it, and storing it twice is better than losing it. So is one without a
// claim of its own, for the metadata that its producer has set.
func (l DeadLetter) ID() [16]byte {
	hash := sha256.New()
	part := func(b []byte) {
		hash.Write(binary.BigEndian.AppendUint64(nil, uint64(len(b))))
		hash.Write(b)
	}
	part([]byte("oncebox dead letter 1"))
	part([]byte(l.Consumer.Name))
	part(l.ClaimID[:])
	part([]byte(l.Topic))
	part([]byte(l.MessageID))
	part(l.Payload)
	if l.MessageID == "" || l.ClaimID.IsZero() || l.Class == dedup.ClassKeyReused {
		for _, name := range slices.Sorted(maps.Keys(l.Metadata)) {
			if l.MessageID == "" || !headers.IsOfDelivery(name) {
				part([]byte(name))
				part([]byte(l.Metadata[name]))
			}
		}
	}
	return [16]byte(hash.Sum(nil)[:16])
}
