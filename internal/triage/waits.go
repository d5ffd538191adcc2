package triage

import (
	"time"

	"github.com/oncebox/oncebox/store"
)

// Wait is a part of the clean-up that keeps rows beyond their time, for somebody's sake.
type Wait struct {
	// Part is the part.
	Part store.SweepPart
	// Whose is the consumer or group, and Why what it waits for.
	Whose, Why string
	// Since is when the wait began.
	Since time.Time
	// Rule is the rule that has the same cause, or empty.
	Rule Kind
}

// CleanUpWaits returns the waits of the clean-up, once Whole, Deferrals, Pauses and Waits are set. They need not be faults: an idle
// consumer can't be told from one that is down.
func (f Facts) CleanUpWaits() (waits []Wait) {
	now := f.Whole.Now
	for _, one := range f.Whole.Consumers {
		if one.Shadow {
			continue
		}
		add := func(since time.Time, why string, rule Kind) {
			if due := since.Add(one.Retention); !since.IsZero() && due.Before(now) {
				waits = append(waits, Wait{store.SweepClaims, one.Name, why, due, rule})
			}
		}
		// Its claims from after its progress less the retention stay, unless it has none that are due, or none at all.
		if own, paused := f.Pauses[one.Name]; paused {
			add(own.Since.Add(-one.Retention), "it is paused, and its backlog needs them", Paused)
		} else if Unswept.exceeded(now.Sub(one.Progress)) && !one.Progress.IsZero() && one.Forgotten.Before(one.SeenAt) {
			first := one.Progress.Add(-one.Retention)
			if first.Before(one.Since) {
				first = one.Since
			}
			add(first, "it is idle, down or behind, and a backlog would need them; this ends after the sweeper's Outage", "")
		}
		add(one.LetterAt, "those of its dead letters stay as long as these", DeadLetters)
		for _, of := range f.Deferrals {
			if of.Consumer == one.Name && of.Oldest > 0 {
				add(now.Add(-of.Oldest), "those of its deferred messages stay as long as these", "")
			}
		}
	}
	for _, one := range f.Waits {
		if f.Pauses.Explain(one) {
			waits = append(waits, Wait{store.SweepStreams, one.Group, "its consumer is paused, and has yet to read " + one.Stream, one.Since, ""})
			continue
		}
		waits = append(waits, Wait{store.SweepStreams, one.Group, "this group has not read the old rows of " + one.Stream, one.Since, UnreadStream})
	}
	return waits
}
