// Package triage holds the diagnostics that the service, the metrics, the command and the console share: the rules of what
// needs an operator (rules.go), what they are applied to (facts.go), and how (needs.go, deferrals.go, sagas.go, jobs.go, pauses.go, standing.go and restore.go);
// the causes of dead letters (causes.go), errors without their data (pattern.go), the forecasts and
// results of redrives (prospects.go), the history of an intent (story.go), and commands as they are suggested (shell.go).
// Package repair says what to do about them.
package triage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Need is a rule that holds for something.
type Need struct {
	// Noun replaces that of its rule, unless it is empty.
	Noun string
	// Kind names the rule.
	Kind Kind
	// Whose is the consumer, saga or job, or a part such as "outbox". What is the problem: "3 dead letters".
	Whose, What string
	// Count is the number of things that need an operator. Since is when the wait began or, for dead letters, when the
	// latest arrived. Both may be zero.
	Count int64
	Since time.Time
	// Claim is that of the deferred message that is being retried. It is zero for a redriven letter without a key.
	Claim dedup.ClaimID
	// RunFor is the scheduled time of a job's failed run. Interrupted means instead that a run has no known end.
	RunFor      time.Time
	Interrupted bool
	// Defers means that a braking consumer has deferred messages, which show their causes.
	Defers bool
}

// String is the need in one line.
func (n Need) String() string { return n.Whose + ": " + n.What }

// state returns the need of a rule that is about a state. facts are for its sentence.
func (k Kind) state(whose string, since time.Time, facts ...any) Need {
	return Need{Kind: k, Whose: whose, What: fmt.Sprintf(k.Rule().says, facts...), Since: since}
}

// counted returns the need of a rule that counts things, or none if there are none.
func (k Kind) counted(whose string, count int64, since time.Time) []Need {
	if count <= 0 {
		return nil
	}
	noun := k.Rule().Noun
	if count == 1 {
		noun = k.Rule().one
	}
	return []Need{{Kind: k, Whose: whose, What: fmt.Sprint(count, " ", noun), Count: count, Since: since}}
}

// Needs applies the rules, and returns what they find in their order.
func (f Facts) Needs() []Need {
	now := f.Whole.Now
	needs := slices.Concat(f.ofConsumers(), f.ofUnbooked(), f.ofStandings(), f.ofBrakes(), f.ofClocks(), f.ofOutbox(), f.ofSweeps(), f.ofStale(), f.ofStreams(),
		OfDeferrals(now, f.Pauses.Excuse(f.Deferrals)...), f.ofPauses(), f.ofJobs(), f.ofRestore(), f.ofTimeouts())
	if open := f.Whole.OldestTransaction; LongTransaction.exceeded(open) {
		needs = append(needs, LongTransaction.state("database", now.Add(-open), Age(open)))
	}
	slices.SortStableFunc(needs, func(a, b Need) int {
		return cmp.Or(cmp.Compare(a.Kind.place(), b.Kind.place()), strings.Compare(a.Whose, b.Whose))
	})
	return needs
}

func (f Facts) ofConsumers() (needs []Need) {
	for _, one := range f.Whole.Consumers {
		if !one.Shadow && !f.Interrupted[one.Name] {
			needs = append(needs, UnknownOutcomes.counted(one.Name, one.Stuck+one.Unresolved, time.Time{})...)
		}
		needs = append(needs, ParkedSagas.counted(one.Name, one.Parked, one.ParkedAt)...)
		needs = append(needs, f.ofLetters(one)...)
		if UntakenSagas.exceeded(f.Whole.Now.Sub(one.DueAt)) {
			needs = append(needs, UntakenSagas.counted(one.Name, one.Due, one.DueAt)...)
		}
	}
	return needs
}

func (f Facts) ofBrakes() (needs []Need) {
	told := make(map[string]bool)
	for _, one := range f.Reports {
		if name := one.Consumer.Name; one.Settings.Braking && !one.Settings.Retired && alive(f.Whole.Now, one) && !told[name] && !f.Pauses.Has(name) {
			need := Braking.state(name, time.Time{})
			need.Defers = slices.ContainsFunc(f.Deferrals, func(of store.Deferrals) bool { return of.Consumer == name && of.Messages > 0 })
			told[name], needs = true, append(needs, need)
		}
	}
	return needs
}

// ofClocks finds a store whose clock shortens the life of claims. One that is behind dates them back. One that is ahead does
// harm only where claims expire without a sweeper, which has a clock of its own.
func (f Facts) ofClocks() []Need {
	for _, one := range f.Reports {
		switch {
		case one.Clock.IsZero(), f.Whole.Now.Sub(one.At).Abs() > Silent:
		case WrongClock.exceeded(one.Skew):
			return []Need{WrongClock.state("database", time.Time{}, Age(one.Skew), "behind")}
		case WrongClock.exceeded(one.Skew.Abs()) && len(f.Whole.Sweeps) == 0:
			return []Need{WrongClock.state("database", time.Time{}, Age(one.Skew.Abs()), "ahead of")}
		}
	}
	return nil
}

// alive reports whether the process of a report still counts as running.
func alive(now time.Time, report store.Reported) bool { return now.Sub(report.At) <= Silent }

func (f Facts) ofOutbox() []Need {
	needs := slices.Concat(DeadMessages.counted("relay", f.Outbox.Dead, time.Time{}), BlockedMessages.counted("relay", f.Blocked, f.BlockedAt))
	switch oldest := f.Outbox.Oldest(); {
	case f.Outbox.Relays == 0 && NoRelay.exceeded(oldest):
		needs = append(needs, NoRelay.state("outbox", f.Whole.Now.Add(-oldest), Age(oldest)))
		needs[len(needs)-1].What += string(f.lapse)
	case SlowOutbox.exceeded(oldest):
		needs = append(needs, SlowOutbox.state("outbox", f.Whole.Now.Add(-oldest), Age(oldest)))
	}
	return needs
}

// ofSweeps times a part that was never swept from the first consumer's registration.
func (f Facts) ofSweeps() (needs []Need) {
	now := f.Whole.Now
	inUse := slices.ContainsFunc(f.Whole.Consumers, func(c store.ConsumerState) bool { return Unswept.exceeded(now.Sub(c.Since)) })
	for _, one := range f.Whole.Sweeps {
		switch ago := now.Sub(one.DoneAt); {
		case one.DoneAt.IsZero() && inUse:
			needs = append(needs, Unswept.state("clean-up", time.Time{}, one.Part, "never swept"))
		case !one.DoneAt.IsZero() && Unswept.exceeded(ago):
			needs = append(needs, Unswept.state("clean-up", one.DoneAt, one.Part, "not swept for "+Age(ago)))
		}
	}
	return needs
}

const day = 24 * time.Hour

// Age formats a duration for display, such as 3m12s or 2d5h. Zero is "-".
func Age(length time.Duration) string {
	switch {
	case length == 0:
		return "-"
	case length.Abs() < time.Second:
		return length.Round(time.Millisecond).String()
	case length.Abs() >= day:
		return fmt.Sprintf("%dd%dh", length/day, length.Abs()%day/time.Hour)
	}
	return length.Round(time.Second).String()
}
