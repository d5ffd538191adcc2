package store

import (
	"context"
	"errors"
	"time"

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

// Errors of an outbox.
var (
	// ErrLeaseLost means that another relay has taken the bucket over: nothing was written. It is
	// [dedup.ErrLeaseLost].
	ErrLeaseLost = dedup.ErrLeaseLost
	// ErrRestored means that the outbox was copied into another cluster, where its transaction
	// numbers mean nothing.
	ErrRestored = errors.New("outbox was restored into another cluster: its transaction numbers mean nothing here; look at it, then reset it")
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
}

// Lease is what a relay holds.
type Lease struct {
	// Origin identifies the outbox, wherever its messages go.
	Origin string
	// Buckets are those that the relay holds.
	Buckets []LeasedBucket
	// Share is how many buckets the relay should hold. It releases any excess.
	Share int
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
	// Number is the message's place in the order of its bucket.
	Number int64
	// At is when it was stored, and Age its age when read, both by the store's clock.
	At  time.Time
	Age time.Duration
}

// Page holds messages of one bucket, in order.
type Page struct {
	// Messages are those that were read.
	Messages []Outgoing
	// Through is the id up to which the window has been read completely.
	Through int64
}

// Tidied is the result of [Outbox.Tidy].
type Tidied struct {
	// Emptied is how many slots were emptied.
	Emptied int
	// Full is how many slots still hold messages.
	Full int
}
