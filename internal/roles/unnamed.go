package roles

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// Package store has no name for these roles. Each is either a part of one of its roles, or needed only by some backends.

// Clock is the part of [store.Base] that tells the time.
type Clock interface {
	Now(ctx context.Context) (time.Time, error)
}

// Checker is the part of [store.Checking] that a process uses at its start.
type Checker interface {
	Check(ctx context.Context, use store.Use) error
}

// StateReader is the part of [store.Operator] that only looks at the outbox.
type StateReader interface {
	State(ctx context.Context) (store.OutboxState, error)
}

// LetterLister is the part of [store.Repairs] that lists dead letters.
type LetterLister interface {
	ListLetters(ctx context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error)
}

// LaneLister is a [store.DeferralReader] that lists deferred messages.
type LaneLister interface {
	// ListLanes returns up to limit (1 to 1000) lanes of a consumer, or of all if its name is empty. Those that are due
	// soonest come first, and those that a dead letter holds come last.
	ListLanes(ctx context.Context, consumer string, limit int) ([]store.DeferredLane, error)
}

// Housed is a store that can tell itself from a dump of itself.
type Housed interface {
	// Home returns up to three words: what a dump does not keep, the server's major version, and what only an upgrade of that may change.
	Home(ctx context.Context) (string, error)
}

// Restorable is a store that knows whether its outbox was copied from another cluster.
type Restorable interface {
	Restored(ctx context.Context) (bool, error)
}

// Waking is a store that delays its signal to relays, and can be told to send the signal at once.
type Waking interface {
	WakeNow(ctx context.Context) error
}

// Lagging is a store whose clock may be behind the times that it has just stored.
type Lagging interface {
	ClockLag() time.Duration
}

// Withholding is a store that can remove its secrets from a text.
type Withholding interface {
	Withhold(text string) string
}
