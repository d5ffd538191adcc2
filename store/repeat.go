package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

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
	if err == nil {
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
