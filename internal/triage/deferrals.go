package triage

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

const (
	// longUnretried is well above the time in which a running process tends its deferred messages.
	longUnretried = 5 * time.Minute
	// longDeferred is far beyond the default attempts, which are over in minutes.
	longDeferred = time.Hour
)

// DeferralsOf returns what the consumers of a store have deferred; nothing if it lacks the role [store.DeferralReader].
func DeferralsOf(ctx context.Context, st any) ([]store.Deferrals, error) {
	if reader, has := st.(store.DeferralReader); has {
		return reader.Deferrals(ctx)
	}
	return nil, nil
}

// DeferredOf returns the deferred messages of a claim; none if the store lacks the role [store.DeferralReader].
func DeferredOf(ctx context.Context, st any, claim dedup.ClaimID) ([]store.DeferredState, error) {
	if reader, has := st.(store.DeferralReader); has {
		return reader.FindDeferred(ctx, claim)
	}
	return nil, nil
}

// IsUnretried reports whether a consumer has due messages that no process retries.
func IsUnretried(of store.Deferrals) bool { return of.Unretried > longUnretried }

// OfDeferrals returns the needs of deferred messages and held keys.
func OfDeferrals(now time.Time, all ...store.Deferrals) (needs []Need) {
	for _, one := range all {
		add := func(kind Kind, count int64, ago time.Duration, what string, next ...string) {
			need := Need{Kind: kind, Whose: one.Consumer, What: what, Count: count, Next: next}
			if ago > 0 {
				need.Since = now.Add(-ago)
			}
			needs = append(needs, need)
		}
		if one.Held > 0 {
			add(HeldKeys, one.Held, 0, HeldKeys.counted(one.Held)+", with "+Messages(one.Behind)+" behind", "dead", "list", "--holding", "--consumer", one.Consumer)
		}
		story := []string{"story", one.RetryingClaim.String()}
		if one.RetryingClaim.IsZero() { // a redriven letter without a key
			story = []string{"doctor"}
		}
		switch {
		case IsUnretried(one):
			add(Unretried, 0, one.Unretried, "deferred messages are due, and no process has retried them for "+Age(one.Unretried), "doctor")
		case one.Overdue > longBehind:
			add(LongDeferred, 0, one.Overdue, "retries of deferred messages are behind by "+Age(one.Overdue), story...)
		case one.Retrying > longDeferred:
			add(LongDeferred, 0, one.Retrying, "a message has been deferred for "+Age(one.Retrying), story...)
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
