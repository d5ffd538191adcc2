package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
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
	// which may be what caused the handler's error. [ErrAborted] means that the handler has caused that loss itself,
	// and [ErrConflict] that another transaction has.
	Rollback(ctx context.Context) error
}

// Claim is a delivery's request to handle an intent.
type Claim struct {
	// ID identifies the claim.
	ID dedup.ClaimID
	// Consumer is the logical handler that the claim belongs to.
	Consumer Consumer
	// Scope is that of the key from which ID was derived, so that a sharded store can keep the claim with its tenant's data.
	// Claims with one ID must have one Scope.
	Scope string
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
	// Lane asks a [Deferring] store whether that lane has messages; zero asks nothing. See [Turn].
	Lane [16]byte
	// Entity asks a [Versioned] store whether a version above Version was applied to it; zero asks nothing.
	Entity  [16]byte
	Version int64
	// Isolation is the level of the handler's transaction; zero is the store's own. It is above read committed only if the store's
	// [Bounds] allow that, or if the store has asked for it.
	Isolation sql.IsolationLevel
	// GivesWay lets a [Batch] with this as its first claim fail at a wait for a lock. Its caller then runs the messages again alone.
	GivesWay bool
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

// Buckets is how many buckets an outbox has. An ordering key always falls into the same
// one; each bucket is published by one relay at a time.
const Buckets = 16

// Limits of a [Message].
const (
	// MaxMessageTextBytes bounds topic, id, ordering key and the name of a header, each.
	MaxMessageTextBytes = 255
	// DefaultMaxMessageBytes bounds a whole message. It is the default limit of NATS and Kafka, less some room for
	// what a sink adds.
	DefaultMaxMessageBytes = 1_000_000
	// MaxHeaderBytes bounds the total size of a message's headers: names, values, and 4 bytes per header. It fits
	// every broker, with room for what a sink adds: JetStream allows 64 KB, and RabbitMQ one frame of 128 KB.
	MaxHeaderBytes = 60_000
)

// Message is a message to be published when its transaction commits.
type Message struct {
	// ID lets receivers deduplicate the message; at most 255 bytes. If empty, it is derived from the claim and the
	// message's position in the handler's run, so it is the same on every run; without a claim it is random. A stream
	// keeps one message per id and topic, so never reuse an id for another message.
	ID string
	// Topic is where the message goes, 1 to 255 bytes. Required.
	Topic string
	// Key is the ordering key, at most 255 bytes. Messages with the same key are published in commit order. Empty
	// means that order does not matter.
	Key string
	// LockKey makes the transaction lock Key from when the message is written, which may be with its COMMIT, until it
	// commits. Set it unless all transactions that send with this key lock a common row first. MongoDB and DynamoDB don't need it.
	LockKey bool
	// Headers are sent with the message. Names and values must be UTF-8 without control characters, and total at most
	// [MaxHeaderBytes].
	Headers map[string]string
	// Payload is the message's content.
	Payload []byte
	// Delay postpones publishing for this long after the commit. The message takes its place in the order when the
	// delay ends. It must not be negative.
	Delay time.Duration
}

// Appender stores messages in a transaction.
type Appender interface {
	// Append stores the messages, in order, in the transaction of ctx or the one that the Appender is bound to. They
	// are published if and only if it commits. Append returns [ErrNoTx] without a transaction, and [ErrTxClosed]
	// after the handler has returned. If a message is invalid, the error wraps [ErrMessage] and none is stored.
	//
	// A repeated id and topic in one call is stored once. So is one in a later call of the same unit of work, if the
	// store knows that neither a savepoint rollback nor a [Canceler] has discarded the first copy. The same id with
	// another topic gets an id derived from both. In the caller's own transaction, each call counts as a unit.
	// A call without messages stores nothing.
	Append(ctx context.Context, messages ...Message) error
}

// ErrMessage means that a message can't be sent as it is.
var ErrMessage = errors.New("message is refused")

// Validate reports every invalid field, without its value. maxBytes bounds the whole message.
func (m Message) Validate(maxBytes int) error {
	wrong := []error{checkText("Topic", m.Topic), checkText("ID", m.ID), checkText("Key", m.Key)}
	if m.Topic == "" {
		wrong = append(wrong, errors.New("Topic: is empty"))
	}
	if m.Delay < 0 {
		wrong = append(wrong, fmt.Errorf("Delay: %v is negative", m.Delay))
	}
	if m.LockKey && m.Key == "" {
		wrong = append(wrong, errors.New("LockKey: there is no Key to lock"))
	}
	size, headers := len(m.Topic)+len(m.ID)+len(m.Key)+len(m.Payload), 0
	for name, value := range m.Headers {
		size += len(name) + len(value)
		headers += len(name) + len(value) + 4
		if !isHeaderName(name) {
			wrong = append(wrong, errors.New("Headers: a name is empty, longer than 255 bytes, or holds a colon, a control character or bad UTF-8"))
		} else if !plain(value) {
			wrong = append(wrong, fmt.Errorf("Headers: the value of %q holds a control character or bad UTF-8", name))
		}
	}
	if headers > MaxHeaderBytes {
		wrong = append(wrong, fmt.Errorf("Headers: %d bytes, more than the %d that every broker takes", headers, MaxHeaderBytes))
	}
	if size > maxBytes {
		wrong = append(wrong, fmt.Errorf("Payload and the rest: %d bytes, more than %d, the store's MaxMessageBytes", size, maxBytes))
	}
	if err := errors.Join(wrong...); err != nil {
		return fmt.Errorf("%w: %w", ErrMessage, err)
	}
	return nil
}

func checkText(field, text string) error {
	switch {
	case len(text) > MaxMessageTextBytes:
		return fmt.Errorf("%s: %d bytes, more than %d", field, len(text), MaxMessageTextBytes)
	case !plain(text):
		return fmt.Errorf("%s: holds a control character or bad UTF-8", field)
	}
	return nil
}

func isHeaderName(name string) bool {
	return name != "" && !strings.ContainsRune(name, ':') && checkText("", name) == nil
}

func plain(text string) bool { return headers.IsPlain(text) }

// Bucket returns the message's bucket: a hash of its key, or of its id if it has no key.
func (m Message) Bucket() int {
	text := m.Key
	if text == "" {
		text = m.ID
	}
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(text)) // never fails
	mixed := sum.Sum64()
	return int((mixed ^ mixed>>32) % Buckets)
}

// MessageIDs assigns ids to the messages of one unit of work. All backends use it, so they derive the same ids.
type MessageIDs struct {
	// Claim is the unit's claim.
	Claim dedup.ClaimID

	// Namespace is that of the claim's consumer; see [dedup.NamespacedID].
	Namespace string

	// Repeats keeps messages that a later call appends again, because a rollback to a savepoint may have discarded the
	// first copy. A duplicate is better than a lost message.
	Repeats bool

	derived int
	calls   int
	seen    map[string]assigned // by id
}

// assigned is the first topic of an id, and the last call of Assign that has returned it.
type assigned struct {
	topic string
	call  int
}

// Assign returns the messages that are new in the unit, with their ids; see
// [Appender.Append].
func (m *MessageIDs) Assign(messages []Message) (added []Message) {
	if m.seen == nil {
		m.seen = make(map[string]assigned, len(messages))
	}
	m.calls++
	for _, one := range messages {
		if one.ID == "" {
			one.ID = dedup.NewMessageID(dedup.NamespacedID(m.Claim, m.Namespace), m.derived)
			m.derived++
		}
		if first, known := m.seen[one.ID]; known && first.topic != one.Topic {
			one.ID = dedup.CopyMessageID(one.ID, one.Topic)
		}
		if last, known := m.seen[one.ID]; known && (!m.Repeats || last.call == m.calls) {
			continue
		}
		m.seen[one.ID] = assigned{one.Topic, m.calls}
		one.Headers = headers.MarkNil(one.Headers, one.Key, one.Payload)
		added = append(added, one)
	}
	return added
}
