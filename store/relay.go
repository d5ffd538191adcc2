package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
)

// Outbox is the role of a store that keeps messages until relays have published them. All
// methods are safe for concurrent use; each is one transaction.
type Outbox interface {
	Appender

	// Appended returns a channel that is signalled soon after a unit of work in this process commits messages. stop
	// unsubscribes.
	Appended() (rung <-chan struct{}, stop func())

	// Lease registers the relay, renews its leases, takes unowned buckets up to its share, and saves the given
	// cursors. It returns all buckets that the relay holds, or [ErrRestored] if the store was restored into another
	// cluster.
	Lease(ctx context.Context, request LeaseRequest) (Lease, error)

	// Release saves the cursor and gives its bucket back, for another relay.
	Release(ctx context.Context, cursor Cursor) error

	// Leave releases all of a relay's buckets and unregisters it.
	Leave(ctx context.Context, relay RelayID) error

	// Open polls for new messages. It returns the end of the next window and, for each of the given window
	// beginnings, the earliest position of its messages. It writes nothing.
	Open(ctx context.Context, beginnings []string) (Opening, error)

	// Read returns for each cursor the next messages of its window. It writes nothing.
	Read(ctx context.Context, cursors []Cursor, limit Limit) ([]Page, error)

	// Save stores a bucket's cursor. It returns [ErrLeaseLost] unless the lease is still held under the cursor's
	// epoch.
	Save(ctx context.Context, cursor Cursor) error

	// SaveAndRead is Save followed by Read, in one round trip.
	SaveAndRead(ctx context.Context, cursor Cursor, limit Limit) (Page, error)

	// Park stores messages that can't be published now, and the cursor, as Save does.
	Park(ctx context.Context, cursor Cursor, parked []Parked) error

	// Parked returns the bucket's blocked keys and the parked messages that are due.
	Parked(ctx context.Context, bucket, limit int) (Holdup, error)

	// Settle records the outcomes of the bucket's parked messages, and stores the cursor as Save does.
	Settle(ctx context.Context, cursor Cursor, outcomes []Outcome) error

	// Tidy does periodic maintenance: it records where new windows begin, and empties slots that every bucket has
	// passed.
	Tidy(ctx context.Context) (Tidied, error)

	// MoveDue moves up to limit delayed messages that are due into the outbox.
	MoveDue(ctx context.Context, limit int) (moved int, err error)
}

// Listening is an [Outbox] that hears of other processes' commits. It is optional: without it, a relay finds their
// messages only by polling.
type Listening interface {
	// ListenForAppends calls heard once it listens, and then soon after other processes commit messages. One call may
	// stand for many commits, and a commit may go unreported. heard runs on the caller's goroutine and must not block.
	//
	// It returns an error when ctx ends or it stops listening. That wraps [errors.ErrUnsupported] if it never can.
	ListenForAppends(ctx context.Context, heard func()) error
}

// Errors of an outbox.
var (
	// ErrLeaseLost means that another relay has taken the bucket over: nothing was written. It is
	// [dedup.ErrLeaseLost].
	ErrLeaseLost = dedup.ErrLeaseLost
	// ErrRestored means that the outbox was copied into another cluster, where its transaction
	// numbers mean nothing.
	ErrRestored = errors.New("outbox was restored into another cluster: its transaction numbers mean nothing here; look at it, then reset it, as `oncebox restore begin` does")
)

// RelayID identifies a relay while it runs.
type RelayID [16]byte

// Cursor is a relay's position in a bucket. Its window holds the messages that are visible at snapshot Cur but not at
// Prev. Only the store interprets these snapshots.
type Cursor struct {
	// Bucket is the bucket's number.
	Bucket int
	// Relay and Epoch are the lease under which the cursor is written.
	Relay RelayID
	Epoch int64
	// Prev and Cur are the window's ends; Cur is empty between two windows.
	Prev, Cur string
	// Last is the id up to which the window is published. High is the window's highest possible id.
	Last, High int64
	// Mark is state that the sink needs after a takeover. It is opaque to the store.
	Mark string
	// Ahead bounds how many of the window's next messages the owner may already have published. It is [UnknownAhead]
	// if an earlier owner may have published messages anywhere in the window.
	Ahead int
	// Incarnation identifies the run of the server that granted the lease. Another incarnation refuses the cursor,
	// because Prev and Cur may be ahead of it. It is empty if the store has only one.
	Incarnation string
}

// UnknownAhead is a cursor's Ahead until its owner has passed all that the previous owner may have published.
const UnknownAhead = -1

// Between reports whether the cursor is between two windows.
func (c Cursor) Between() bool { return c.Cur == "" }

// Finish returns the cursor advanced past its window.
func (c Cursor) Finish() Cursor {
	c.Prev, c.Cur, c.Last, c.High = c.Cur, "", 0, 0
	return c
}

// LeaseRequest is a relay's request to take or renew leases.
type LeaseRequest struct {
	// Relay is the relay.
	Relay RelayID
	// For is how long the leases last, at least a second.
	For time.Duration
	// Fresh treats buckets that the relay holds from an earlier run as new takeovers.
	Fresh bool
	// Idle are cursors to save, for buckets with nothing in flight.
	Idle []Cursor
	// Unparked are buckets in which the relay has found no parked message, for [Lease].Unparked to confirm.
	Unparked []int
}

// Lease is what a relay holds.
type Lease struct {
	// Origin identifies the outbox, wherever its messages go.
	Origin string
	// Buckets are those that the relay holds.
	Buckets []LeasedBucket
	// Share is how many buckets the relay should hold. It releases any excess.
	Share int
	// Unparked are those of [LeaseRequest].Unparked that have no parked message, except released ones. A store may
	// leave it empty; the relay then polls each bucket.
	Unparked []int
}

// LeasedBucket is a bucket that a relay holds.
type LeasedBucket struct {
	// Cursor is the bucket's position.
	Cursor Cursor
	// SavedAgo is the time since a cursor with a known Ahead was last saved, by the store's clock.
	SavedAgo time.Duration
}

// Opening is the end of the next window.
type Opening struct {
	// Cur is the window's end, and High its highest possible id.
	Cur  string
	High int64
	// Starts maps each beginning to the id after which its messages start.
	Starts map[string]int64
	// Incarnation changes when the server restarts or is replaced. A relay's cached state may then be ahead of the
	// server.
	Incarnation string
	// Due means that delayed messages wait for [Outbox.MoveDue].
	Due bool
	// NextDue is the time until the first delayed message is due, or less. It is zero if Due is set, if none waits,
	// or if the store does not say.
	NextDue time.Duration
}

// Limit bounds a page.
type Limit struct {
	// Messages is the maximum number of messages, at least 1.
	Messages int
	// Bytes is the size at which a page is full even with fewer messages. One message always fits.
	Bytes int
}

// Outgoing is a message read from the outbox.
type Outgoing struct {
	Message
	// Number is the message's place in the order of its bucket. It may exceed 2^53.
	Number int64
	// At is when it was stored, and Age its age when read, both by the store's clock.
	At  time.Time
	Age time.Duration
	// Ciphertext is what the store keeps in place of Headers and Payload, if they are encrypted. Park stores it again.
	Ciphertext []byte
	// Unreadable wraps [ErrUnreadable] if they could not be decrypted. They are then empty, and the message must not be
	// published: a relay parks it.
	Unreadable error
}

// Page holds messages of one bucket, in order.
type Page struct {
	// Messages are those that were read.
	Messages []Outgoing
	// Through is the id up to which the window has been read completely. A store that deletes what a saved cursor has
	// passed may count pages instead. At the end of the window it is the cursor's High.
	Through int64
}

// Tidied is the result of [Outbox.Tidy].
type Tidied struct {
	// Emptied is how many slots were emptied.
	Emptied int
	// Full is how many slots still hold messages.
	Full int
}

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

// RetryReader is a [HoldupReader] that finds the due messages without reading every blocked key. It is optional:
// without it, each look of a relay costs in proportion to the dead messages.
type RetryReader interface {
	// ReadRetries is ReadHoldup with empty Keys.
	ReadRetries(ctx context.Context, bucket int, limit Limit, except []string) (Holdup, error)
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
	// Parked, Dead and Delayed count messages. A store may stop at [MaxCount].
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
