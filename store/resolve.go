package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/stored/parked"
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
	// its attempts are reset. Its calls are dismissed, as by [ProviderCalls].DismissCalls.
	ResolveReopened Verb = "reopen"
	// ResolveRepeated: the outcome is still unknown. The next delivery may run with the same provider keys, and its
	// attempts are reset. Provider windows still count from the first calls, so a late run makes no call. It is
	// refused if [RecordState.Repeatable] fails, unless a restore has lost the calls: their windows then count from the backup.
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
	// Isolation is the level of the transaction, as in [Claim].
	Isolation sql.IsolationLevel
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

// Repeated is the reason of a record released by [ResolveRepeated]. Unlike other released records it may have had an
// effect, so it is neither forestalled nor swept.
const Repeated = "repeated: the outcome of an earlier run is unknown"

// ErrNotRepeatable means that no provider key would deduplicate a second run; see [ResolveRepeated].
var ErrNotRepeatable = errors.New("no provider would recognise a second run")

// Repeatable returns the deadline for running the intent again with the same keys, or [ErrNotRepeatable]. The time is
// zero if no call can have had an effect, or if the windows were not stored; they are still enforced when the call is
// made.
func (r RecordState) Repeatable() (until time.Time, err error) {
	if !slices.ContainsFunc(r.Calls, func(one MadeCall) bool { return one.Generation == r.Record.Generation }) {
		return until, fmt.Errorf("%w: no call with a key was noted", ErrNotRepeatable)
	}
	if until, _ = remembered(r.Calls, r.Record.Generation); !until.IsZero() && !r.Now.Before(until) {
		return until, fmt.Errorf("%w: a call may be forgotten by now", ErrNotRepeatable)
	}
	return until, nil
}

// CheckRepeat is the check that a [Resolver] runs before [ResolveRepeated]. It needs no lock: only an owner opens
// calls, and a new owner changes the lock version. Errors: [ErrNotRepeatable], [dedup.ErrLeaseLost], or the store's.
func CheckRepeat(ctx context.Context, records RecordLister, asked Resolution) error {
	found, err := records.FindRecord(ctx, asked.ClaimID)
	if errors.Is(err, ErrNoClaim) || err == nil && found.Record.LockVersion != asked.Seen {
		return dedup.ErrLeaseLost
	}
	if err == nil && (len(found.Calls) > 0 || !parked.IsRestored(found.Reason)) {
		_, err = found.Repeatable()
	}
	return err
}

// remembered reports whether a call of the generation may have had an effect, and when the earliest window of such
// calls ends; zero if unknown.
func remembered(calls []MadeCall, generation int) (until time.Time, effect bool) {
	for _, one := range calls {
		fate := one.Fate()
		if one.Generation != generation || fate.Harmless() {
			continue
		}
		effect = true
		if one.Window == nil || one.SuccessWindow == nil {
			continue
		}
		end := one.FirstAt.Add(provider.Call{Window: *one.Window, SuccessWindow: *one.SuccessWindow}.WindowAfter(fate))
		if until.IsZero() || end.Before(until) {
			until = end
		}
	}
	return until, effect
}

// RecordLister is the role of a store that lets operators inspect records of the leased path.
type RecordLister interface {
	// FindRecord returns the record of a claim, or [ErrNoClaim].
	FindRecord(ctx context.Context, id dedup.ClaimID) (RecordState, error)

	// ListRecords returns up to limit (1 to 1000) records.
	ListRecords(ctx context.Context, which RecordQuery, limit int) ([]RecordState, error)

	// ListCalled returns up to limit (1 to 1000) records that have provider calls, ordered by claim id.
	ListCalled(ctx context.Context, which CallQuery, limit int) ([]RecordState, error)
}

// RecordState is a record as shown to operators, without its key and answer.
type RecordState struct {
	// ClaimID is its claim, Consumer its consumer.
	ClaimID  dedup.ClaimID
	Consumer Consumer
	// CreatedAt is when it was claimed first, Now the store's clock.
	CreatedAt, Now time.Time
	// Record is its state, without the fingerprint.
	Record dedup.Record
	// Attempts is how many runs of this generation have failed, Reason the text of the last failure.
	Attempts int
	Reason   string
	// Saga is the instance of a saga on whose behalf it was taken; zero for none.
	Saga dedup.ClaimID
	// Calls are its provider calls, oldest first.
	Calls []MadeCall
}

// RecordQuery selects records.
type RecordQuery struct {
	// Consumer is the consumer's name; empty for all.
	Consumer string
	// Which is what to list. Required.
	Which RecordChoice
}

// RecordChoice is which records are listed.
type RecordChoice string

// The choices.
const (
	// ChooseUnresolved: records with an unknown outcome, as from [Resolver].Unresolved with zero grace; oldest first.
	ChooseUnresolved RecordChoice = "unresolved"
	// ChooseProcessing: records that have not ended, earliest lease expiry first.
	ChooseProcessing RecordChoice = "processing"
	// ChooseCompleted and ChooseFailed: those that have taken effect, or failed, among the latest
	// 100,000 that have ended; the latest first.
	ChooseCompleted RecordChoice = "completed"
	ChooseFailed    RecordChoice = "failed"
)

// Validate checks that Which is a known choice.
func (q RecordQuery) Validate() error {
	switch q.Which {
	case ChooseUnresolved, ChooseProcessing, ChooseCompleted, ChooseFailed:
		return nil
	}
	return fmt.Errorf("Which: unknown value of %d bytes", len(q.Which))
}

// CallQuery selects records by their calls.
type CallQuery struct {
	// Provider is the provider's name, as in [MadeCall]. Required.
	Provider string
	// Since excludes calls first made before this time; zero excludes none.
	Since time.Time
	// After is the last claim id of the previous page.
	After dedup.ClaimID
}
