package store

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Resolver is the role of a store that lets operators and reconcilers resolve unknown outcomes. Every change is
// recorded with who and why.
type Resolver interface {
	// Unresolved returns up to limit (1 to 1000) of the consumer's records with an unknown outcome, oldest first,
	// after skipping skip. These are records that FAILED as indeterminate, and records whose lease expired, or was
	// released with an unknown outcome, at least grace ago. Shadow records are excluded, since their handlers run
	// regardless.
	Unresolved(ctx context.Context, consumer string, grace time.Duration, skip, limit int) ([]Unresolved, error)

	// Resolve changes such a record, or returns [dedup.ErrLeaseLost] if it has changed since it was read. A former
	// owner is fenced. write, if not nil, runs in the same transaction, as in [Records].SettleRecord.
	Resolve(ctx context.Context, resolution Resolution, write func(ctx context.Context) error) error

	// Resolutions returns up to limit (1 to 1000) of the latest changes, newest first.
	Resolutions(ctx context.Context, limit int) ([]ResolvedEntry, error)
}

// Unresolved is a record whose outcome is unknown.
type Unresolved struct {
	HeldRecord
	// ClaimID is its claim.
	ClaimID dedup.ClaimID
	// Key is the scope and id as stored.
	Key dedup.Key
	// Calls are the calls to providers that were made for it.
	Calls []MadeCall
	// Namespace is as in [RecordLease].
	Namespace string
}

// Withheld reports whether Key holds digests instead of the intent's scope and id; see [RecordClaim.KeptKey].
func (u Unresolved) Withheld() bool { return withheld(u.Key) }

// Verb is what is done to a record whose outcome is unknown.
type Verb string

// The verbs of a resolution.
const (
	// ResolveCompleted: the intent has taken effect.
	ResolveCompleted Verb = "complete"
	// ResolveFailed: the intent has failed permanently.
	ResolveFailed Verb = "fail"
	// ResolveReopened: the intent has not taken effect. Its next delivery may run with the same provider keys, and
	// its attempts are reset.
	ResolveReopened Verb = "reopen"
	// ResolveRepeated: the outcome is still unknown. The next delivery may run with the same provider keys, and its
	// attempts are reset. Provider windows still count from the first calls, so a late run makes no call. It is
	// refused if [RecordState.Repeatable] fails.
	ResolveRepeated Verb = "repeat"
)

// Resolution is a decision on an unknown outcome.
type Resolution struct {
	// ClaimID is the record's claim, and Seen the lock version that the caller read.
	ClaimID dedup.ClaimID
	Seen    int64
	// Generation is the record's generation. Appended messages derive their ids from it.
	Generation int
	// Verb is what to do.
	Verb Verb
	// Answer is given to later duplicates of a completed or failed record.
	Answer Answer
	// Retention is how long a completed or failed record is kept from now. Required for these.
	Retention time.Duration
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
}

// Validate checks the resolution. The error omits the values of Who and Why.
func (r Resolution) Validate() error {
	switch r.Verb {
	case ResolveCompleted, ResolveFailed:
		if r.Retention <= 0 {
			return fmt.Errorf("Retention: %v is not positive", r.Retention)
		}
	case ResolveReopened, ResolveRepeated:
	default:
		return fmt.Errorf("Verb: unknown value of %d bytes", len(r.Verb))
	}
	return Order{Who: r.Who, Why: r.Why}.Validate()
}

// ResolvedEntry is a recorded resolution.
type ResolvedEntry struct {
	// At is the time of the change.
	At time.Time
	// ClaimID is the record's claim.
	ClaimID dedup.ClaimID
	// Verb, Who and Why are the action, its author and the reason.
	Verb     Verb
	Who, Why string
}
