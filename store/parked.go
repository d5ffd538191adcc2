package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// Parked is a message that could not be published, or that waits behind one with its ordering key.
type Parked struct {
	Outgoing
	// Attempts is how often publishing it has failed.
	Attempts int
	// Wait is the time until the next attempt.
	Wait time.Duration
	// Error is the text of the last failure, cut to [MaxReasonBytes]; for operators.
	Error string
	// Dead means that no further attempt is made. Released means that it no longer blocks its key.
	Dead, Released bool
}

// ParkedState is the state of a parked message.
type ParkedState string

// The states.
const (
	// ParkedWaiting: it waits for a retry, or for the message before it.
	ParkedWaiting ParkedState = "waits"
	// ParkedDead: its retries are exhausted, and it blocks its key.
	ParkedDead ParkedState = "dead"
	// ParkedSkipped: it is dead, but no longer blocks its key.
	ParkedSkipped ParkedState = "skipped"
)

// State returns the message's state.
func (p Parked) State() ParkedState {
	switch {
	case p.Released:
		return ParkedSkipped
	case p.Dead:
		return ParkedDead
	}
	return ParkedWaiting
}

// Holdup describes the parked messages that block a bucket's ordering keys.
type Holdup struct {
	// Keys are the ordering keys that have unreleased parked messages.
	Keys []string
	// Due are the messages to retry now, the first of each key.
	Due []Parked
	// Next is the time until the next message is due; zero if none is waiting.
	Next time.Duration
}

// HoldupReader is an [Outbox] that reads long queues of parked messages, such as after a topic's outage. It is
// optional: without it, a relay reads one message per key at a time.
type HoldupReader interface {
	// ReadHoldup is like [Outbox.Parked], but Due also has each key's following messages, in order and without gaps,
	// up to limit. It omits messages for the topics in except, and later messages with their keys.
	ReadHoldup(ctx context.Context, bucket int, limit Limit, except []string) (Holdup, error)
}

// Outcome is the result of retrying a parked message.
type Outcome struct {
	// Number identifies the message.
	Number int64
	// Published removes the parked message. Otherwise the remaining fields are its new state.
	Published bool
	// Attempts, Wait, Error, Dead and Released are as in [Parked].
	Attempts       int
	Wait           time.Duration
	Error          string
	Dead, Released bool
}

// ErrNotParked means that the parked message or saga instance does not exist, or that its state does not allow the
// operation.
var ErrNotParked = errors.New("no such parked message, or the saga is not parked")

// Order is an operator's request. Who and Why go to the audit trail.
type Order struct {
	// Number identifies the parked message.
	Number int64
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
	// Expect is the state that the operator saw. Any other state is refused with [ErrNotParked]. Optional.
	Expect ParkedState
}

// Validate checks Who and Why. The error omits their values.
func (o Order) Validate() error {
	var wrong []error
	for field, text := range map[string]string{"Who": o.Who, "Why": o.Why} {
		if text == "" || len(text) > MaxMessageTextBytes || !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			wrong = append(wrong, fmt.Errorf("%s: %d bytes, want 1 to %d of UTF-8", field, len(text), MaxMessageTextBytes))
		}
	}
	return errors.Join(wrong...)
}

// Operator is the role of a store that lets operators repair the outbox. Every change is recorded with who and why.
type Operator interface {
	// ListParked returns up to limit (1 to 1000) parked messages with a number greater than after, in order. If dead
	// is set, it returns only dead messages.
	ListParked(ctx context.Context, after int64, limit int, dead bool) ([]ParkedMessage, error)
	// RetryParked makes a message due now and resets its attempts.
	RetryParked(ctx context.Context, order Order) error
	// SkipParked unblocks the key of a dead message. The message stays parked.
	SkipParked(ctx context.Context, order Order) error
	// DropParked removes a message permanently, which unblocks its key.
	DropParked(ctx context.Context, order Order) error
	// EditHeaders replaces the headers of a parked message: names in set are set, those in
	// unset removed.
	EditHeaders(ctx context.Context, order Order, set map[string]string, unset []string) error
	// ResetOutbox makes an outbox usable again after [ErrRestored]. Messages that were unpublished when it was copied
	// will be published. Stop all relays first.
	ResetOutbox(ctx context.Context, order Order) error
	// State returns a summary of the outbox.
	State(ctx context.Context) (OutboxState, error)
	// Audit returns up to limit (1 to 1000) of the latest changes, newest first.
	Audit(ctx context.Context, limit int) ([]AuditEntry, error)
}

// ParkedMessage is a parked message as an operator sees it.
type ParkedMessage struct {
	Parked
	// Bucket is its bucket.
	Bucket int
	// ParkedAt is when it was parked.
	ParkedAt time.Time
}

// AuditEntry is a change that an operator made.
type AuditEntry struct {
	// At is the time of the change.
	At time.Time
	// Verb, Who and Why are the action, its author and the reason.
	Verb, Who, Why string
	// Number, MessageID and Topic identify the affected message, if any.
	Number           int64
	MessageID, Topic string
	// Detail has further information, such as header names.
	Detail string
}

// OutboxState is a summary of an outbox.
type OutboxState struct {
	// Buckets are its buckets, in order.
	Buckets []BucketState
	// Parked, Dead and Delayed count messages.
	Parked, Dead, Delayed int64
	// Relays counts live relays.
	Relays int
	// Bytes is the size of the messages' tables on disk.
	Bytes int64
}

// Oldest is the age of the oldest message that is not published; zero when there is none.
func (s OutboxState) Oldest() (age time.Duration) {
	for _, one := range s.Buckets {
		age = max(age, one.Oldest)
	}
	return age
}

// BucketState is the progress of a bucket.
type BucketState struct {
	// Bucket is its number.
	Bucket int
	// Owned means that a relay holds it, under Epoch.
	Owned bool
	Epoch int64
	// SavedAgo is how long ago its cursor was written.
	SavedAgo time.Duration
	// Oldest is the age of its oldest message that is not published; zero when there is none.
	Oldest time.Duration
}
