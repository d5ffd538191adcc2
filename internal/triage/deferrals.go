package triage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// DeferralsOf returns what the consumers of a store have deferred; nothing if it lacks the role [store.DeferralReader].
func DeferralsOf(ctx context.Context, st *roles.Store) ([]store.Deferrals, error) {
	if reader := st.DeferralReader; reader != nil {
		return reader.Deferrals(ctx)
	}
	return nil, nil
}

// DeferredKeysOf is [DeferralsOf] for operators, to whom the lane of a type without a handler is no key.
func DeferredKeysOf(ctx context.Context, st *roles.Store) ([]store.Deferrals, error) {
	all, err := DeferralsOf(ctx, st)
	for i := range all {
		for _, kept := range keptTypes(ctx, st, all[i]) {
			one := &all[i]
			if one.Keys, one.Held = max(one.Keys-1, 0), max(one.Held-1, 0); one.Behind < store.MaxCount || one.Held == 0 {
				one.Behind = max(one.Behind-kept.Behind, 0)
			}
		}
	}
	return all, err
}

// keptTypes returns the letters behind which all messages of a type wait. One that it misses, as for lack of rights, counts as a key.
func keptTypes(ctx context.Context, st *roles.Store, of store.Deferrals) []store.Forecast {
	if of.Held == 0 || st.Repairs == nil || st.Forecasting == nil {
		return nil
	}
	letters, _ := st.Repairs.ListLetters(ctx, store.LetterQuery{Consumer: of.Consumer, Class: dedup.ClassInvalidKey}, MostGrouped)
	if letters = slices.DeleteFunc(letters, func(one store.StoredLetter) bool { return FlawOf(one) != NoHandler }); len(letters) == 0 {
		return nil
	}
	found, _ := st.Forecasting.Forecast(ctx, letters)
	return slices.DeleteFunc(found, func(one store.Forecast) bool { return !one.Holds })
}

// DeferredOf returns the deferred messages of a claim; none if the store lacks the role [store.DeferralReader].
func DeferredOf(ctx context.Context, st *roles.Store, claim dedup.ClaimID) ([]store.DeferredState, error) {
	if reader := st.DeferralReader; reader != nil {
		return reader.FindDeferred(ctx, claim)
	}
	return nil, nil
}

// IsUnretried reports whether a consumer has due messages that no process retries.
func IsUnretried(of store.Deferrals) bool { return Unretried.exceeded(of.Unretried) }

// OfDeferrals returns the needs of deferred messages and held keys.
func OfDeferrals(now time.Time, all ...store.Deferrals) (needs []Need) {
	for _, one := range all {
		for _, held := range HeldKeys.counted(one.Consumer, one.Held, time.Time{}) {
			held.What += ", with " + Messages(one.Behind) + " behind"
			needs = append(needs, held)
		}
		add := func(kind Kind, age time.Duration) {
			need := kind.state(one.Consumer, now.Add(-age), Age(age))
			need.Claim = one.RetryingClaim
			needs = append(needs, need)
		}
		switch {
		case IsUnretried(one):
			add(Unretried, one.Unretried)
		case RetriesBehind.exceeded(one.Overdue):
			add(RetriesBehind, one.Overdue)
		case LongDeferred.exceeded(one.Retrying):
			add(LongDeferred, one.Retrying)
		}
	}
	return needs
}

// Messages formats a count of messages that stops at [store.MaxCount].
func Messages(count int64) string {
	switch {
	case count == 1:
		return "1 message"
	case count >= store.MaxCount:
		return fmt.Sprint(store.MaxCount, " or more messages")
	}
	return fmt.Sprint(count, " messages")
}

// DirectWay says how a redrive would deliver a letter that is [store.Forecast].Direct.
const DirectWay = "It goes through the database to its own consumer only: nothing is published, and no relay is needed."

// LanesOf returns the first deferred message of up to limit keys, as [roles.LaneLister] does, each with a type that is fit to be shown.
func LanesOf(ctx context.Context, st *roles.Store, consumer string, limit int) ([]store.DeferredLane, error) {
	contracts, err := ContractsOf(ctx, st)
	if err != nil {
		return nil, err
	}
	lanes, err := st.LaneLister.ListLanes(ctx, consumer, limit)
	for i, one := range lanes {
		if lanes[i].Type = ""; !one.First.IsZero() { // without a claim it is of no type that the consumer has
			lanes[i].Type = contracts.TypeNamed(one.Consumer, one.Type)
		}
	}
	return lanes, err
}

// LaneGroup is the deferred messages of a consumer that have one tenant and one cause.
type LaneGroup struct {
	// DeferredLane is the one that is tried next. Its Attempts are the most of any.
	store.DeferredLane
	// Messages also counts those that wait behind the first of their key.
	Messages int64
}

// MostGrouped is how many ordering keys are read for [GroupLanes].
const MostGrouped = 1000

// GroupLanes groups the result of [LanesOf], the largest group first. It returns nil if none has a tenant or a cause.
func GroupLanes(lanes []store.DeferredLane) (all []LaneGroup) {
	if !slices.ContainsFunc(lanes, func(one store.DeferredLane) bool { return one.Tenant != "" || one.Cause != "" }) {
		return nil
	}
	places := make(map[[3]string]int)
	for _, one := range lanes {
		of := [3]string{one.Consumer, one.Tenant, one.Cause}
		at, known := places[of]
		if !known {
			at, places[of], all = len(all), len(all), append(all, LaneGroup{DeferredLane: one})
		}
		all[at].Messages, all[at].Attempts = all[at].Messages+one.Behind, max(all[at].Attempts, one.Attempts)
		if one.HeldBy == [16]byte{} { // otherwise it is a dead letter
			all[at].Messages++
		}
	}
	all = slices.DeleteFunc(all, func(one LaneGroup) bool { return one.Messages == 0 })
	slices.SortStableFunc(all, func(a, b LaneGroup) int { return cmp.Compare(b.Messages, a.Messages) })
	return all
}

// NextTry says when the first message of a key runs again.
func NextTry(one store.DeferredState) string {
	switch left := one.Due.Sub(one.Now); {
	case one.HeldBy != [16]byte{}:
		return "when its dead letter is redriven"
	case one.Taken && left > 0:
		return "running now"
	case left > 0:
		return "in " + Age(max(left, time.Second))
	default:
		return "due for " + Age(max(-left, time.Second))
	}
}

// deferredAs describes where a deferred message stands.
func deferredAs(one store.DeferredState) string {
	what := "Deferred by " + one.Consumer
	if one.Redriven {
		what = "Redriven to " + one.Consumer
	}
	held, left := one.HeldBy != [16]byte{}, one.Due.Sub(one.Now)
	switch {
	case held && one.Ahead == 0:
		return "Holds its key at " + one.Consumer + ", with " + Messages(one.Behind) + " behind"
	case held:
		return what + ", behind " + Messages(one.Ahead) + ": its key is held by dead letter " + dedup.ClaimID(one.HeldBy).String()
	case one.Ahead > 0:
		return what + ", behind " + Messages(one.Ahead) + " of its key; the first has claim " + one.First.String()
	case one.Taken && left > 0:
		what += ": it is being retried"
	case left > 0:
		what += ": its retry is due in " + Age(left)
	case one.Due.IsZero(): // the one before it was deleted by hand
		what += ": it is next"
	default:
		what += ": its retry has been due for " + Age(max(-left, time.Millisecond))
	}
	if one.Behind > 0 {
		what += ", with " + Messages(one.Behind) + " behind"
	}
	return what
}
