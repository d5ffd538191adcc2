// Package metered is how a relay saves requests on a store that charges for each. It only chooses which buckets are read, and
// when. Leases, epochs and cursors are those of [store.Outbox], so such a relay can run beside any other.
package metered

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// PollMax is a relay's default on such a store.
const PollMax = 2 * time.Second

// Buckets is a set, with a bit for each bucket.
type Buckets uint32

// All has every bucket.
const All Buckets = 1<<store.Buckets - 1

// Has reports whether a bucket is in the set.
func (b Buckets) Has(bucket int) bool { return b&(1<<bucket) != 0 }

// Store is a [store.Outbox] that charges for each request.
type Store interface{ Metered() Outbox }

// Outbox adds to [store.Outbox]. All methods are safe for concurrent use.
type Outbox interface {
	// Glance is Open for some buckets. It may miss the messages of other processes for a while, but none that a bucket had
	// when it was leased.
	Glance(ctx context.Context, among Buckets) (store.Opening, error)

	// Works counts the claims and transactions that this process has begun.
	Works() int64
	// Survey says where messages wait. Unless it is thorough, it may miss those of other processes for a while.
	Survey(ctx context.Context, thorough bool) (Survey, error)
	// Borrow is Lease for those of the wanted buckets that no other live relay holds. Each new cursor is in a window that
	// ends when its bucket is empty. Unparked is set without being asked for. due are the buckets, held or not, with parked
	// messages to retry. If the relay gets no bucket, nothing is written. Without Fresh, it only renews.
	Borrow(ctx context.Context, request store.LeaseRequest, wanted Buckets) (lease store.Lease, due Buckets, err error)
	// Emptied notes that all which the buckets had at a time of this machine is published or parked.
	Emptied(buckets Buckets, at time.Time)
	// Unpublished returns those of the buckets that still have a message from before the first call with these ends; with
	// an error, all of them.
	Unpublished(ctx context.Context, among Buckets, ends *Ends) (Buckets, error)
	// Waiting returns the age of a bucket's oldest message, parked or not, or 0. Dead ones and those behind them don't count.
	Waiting(ctx context.Context, bucket int) (time.Duration, error)
}

// Ends has the number of each bucket's last message, or 0 until that is read. Unlike times, numbers need no common clock.
type Ends [store.Buckets]int64

// Survey is where messages wait.
type Survey struct {
	// Known has the buckets in which this process has stored or seen a message. Announced has those that the store names.
	Known, Announced Buckets
	// Due means that delayed messages wait for MoveDue.
	Due bool
}

// Work is the kind of work that a service runs its relay around. The zero Work is that of the released Relay.RunAround, which
// finds out by itself whether the work is short.
type Work int

// The kinds of work. In a call of a function, on any store, the relay runs afterwards.
const (
	// Lasting work runs until its process stops.
	Lasting Work = iota + 1
	// WithMessages is a call that delivers messages.
	WithMessages
	// Scheduled is a call without messages, which does what a relay otherwise does by timers.
	Scheduled
)

// IsCall reports whether the work is one call of a function.
func (w Work) IsCall() bool { return w == WithMessages || w == Scheduled }

// Around is outbox.Relay.RunAround for work of a known kind.
type Around func(ctx context.Context, kind Work, work func(context.Context) error) error

// Handle is embedded in outbox.Relay. Through it, [RunAround] reaches the relay, and users see no method for that.
type Handle struct{ around Around }

// HandleOf returns the handle of a relay.
func HandleOf(around Around) Handle { return Handle{around} }

func (h Handle) relayHandle() Handle { return h }

// RunAround runs an *outbox.Relay around work of a known kind.
func RunAround(ctx context.Context, relay interface{ relayHandle() Handle }, kind Work, work func(context.Context) error) error {
	return relay.relayHandle().around(ctx, kind, work)
}
