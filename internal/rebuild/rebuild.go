// Package rebuild keeps a consumer and its rebuild from both sending what one message causes: events, cancellations and sagas. The engine
// decides which of them does, and every way to send goes through [Append] or asks [Mutes]. Our stores ask too, since a handler may
// call their own Append.
package rebuild

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Lineage is what a consumer knows about those that handle its messages too.
//
// Invariant: it is stored in JSON.
type Lineage struct {
	// Root is the same for a consumer and all its rebuilds.
	Root string `json:"root"`
	// Earlier are the consumers that this one rebuilds, the latest first.
	Earlier []string `json:"earlier,omitempty"`
	// Before is the time up to which a message is history even if they have no claim for it, or zero.
	Before time.Time `json:"before,omitzero"`
	// Retention is the shortest that they have for claims; zero if it is unknown.
	Retention time.Duration `json:"retention,omitempty"`
	// Until is zero while the others are not retired, and then a time by which they had ended. They have seen no later message.
	Until time.Time `json:"until,omitzero"`
	// Signs means that it takes the claim [SignOf] when it sends. A lineage that v0.5.0 has stored lacks it.
	Signs bool `json:"signs,omitempty"`
	// Sender is the consumer from whose claims the IDs of its events are derived, for good. It is empty for its own.
	Sender string `json:"-"`
}

// Unfinished is a message for which an earlier consumer has no completed claim.
type Unfinished struct {
	// Claim is the one that it has there, or would have.
	Claim dedup.ClaimID
	// Letters are the IDs that its dead letter would have if the consumer could not read it. It has none if its claim has failed.
	Letters [][16]byte
	// Own are the IDs that its dead letter would have if its claim has failed.
	Own [][16]byte
}

// SignOf returns the claim which shows that a rebuild has sent the events of a message. letter is one of its [Unfinished].Letters.
func SignOf(letter [16]byte) dedup.ClaimID {
	return dedup.NamespacedID(letter, "oncebox rebuild has sent")
}

// Run is one run of a handler in a lineage.
type Run struct {
	// Muted means that what it sends is dropped.
	Muted bool
	// Sends is set when it has tried to send anything.
	Sends atomic.Bool
	// Senders has, for each claim of the run, the one from which the IDs of its events are derived. It may be nil.
	Senders map[dedup.ClaimID]dedup.ClaimID
}

type runKey struct{}

// With returns the context of a handler. run is nil outside a lineage, also for a consumer that another handler calls. It is a context
// value because the released ways to send take nothing else.
func With(ctx context.Context, run *Run) context.Context {
	if run == nil && ctx.Value(runKey{}) == nil {
		return ctx
	}
	return context.WithValue(ctx, runKey{}, run)
}

// Mutes notes that the handler of ctx sends something, and reports whether that is to be dropped.
func Mutes(ctx context.Context) bool {
	run, _ := ctx.Value(runKey{}).(*Run)
	if run != nil {
		run.Sends.Store(true)
	}
	return run != nil && run.Muted
}

// Assign is ids.Assign, but gives the events of a rebuild the IDs that the earlier consumer would give them. After a restore, the other of
// the two may be the one that sends.
func Assign(ctx context.Context, ids *store.MessageIDs, messages []store.Message) []store.Message {
	if run, _ := ctx.Value(runKey{}).(*Run); run != nil {
		if sender, has := run.Senders[ids.Claim]; has {
			defer func(own dedup.ClaimID) { ids.Claim = own }(ids.Claim)
			ids.Claim = sender
		}
	}
	return ids.Assign(messages)
}

// Append is to.Append, but drops the messages of a muted handler. A backend in another module can't do that by itself.
// A muted handler still gets the errors for a missing or closed transaction, and for an invalid message. Only the store's
// limit on size is not applied.
func Append(ctx context.Context, to store.Appender, messages ...store.Message) error {
	if len(messages) == 0 || !Mutes(ctx) {
		return to.Append(ctx, messages...)
	}
	for i, one := range messages {
		if err := one.Validate(math.MaxInt); err != nil {
			return fmt.Errorf("append message %d of %d: %w", i+1, len(messages), err)
		}
	}
	return to.Append(ctx)
}
