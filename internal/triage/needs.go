// Package triage holds the diagnostics that the command and the console share: what needs attention (needs.go and
// deferrals.go), the causes of dead letters (causes.go), errors without their data (pattern.go), the forecasts and results of redrives
// (prospects.go), the history of an intent (story.go), and commands as they are suggested (shell.go).
package triage

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
)

// Thresholds above which something needs attention. docs/monitoring/alerts.yaml warns at these too.
const (
	// LongWaiting is the threshold for an unpublished outbox message and for an overdue saga.
	LongWaiting = time.Minute
	// Silent is how long after its last report a process counts as gone. Processes report every minute.
	Silent = 3 * time.Minute

	longBehind      = 15 * time.Minute
	longUnswept     = time.Hour
	longTransaction = 30 * time.Minute
	// longIdle is how long after its last message a consumer has either caught up or is down. Its last reported lag is
	// then meaningless.
	longIdle = 5 * time.Minute
)

// Kind classifies a [Need].
type Kind string

// The kinds that need an operator. Each value is a plural noun for display.
const (
	UnknownOutcomes Kind = "records with an unknown outcome"
	ParkedSagas     Kind = "parked sagas"
	UntakenSagas    Kind = "sagas that no runner takes"
	DeadMessages    Kind = "dead messages of the outbox"
	DeadLetters     Kind = "dead letters"
	HeldKeys        Kind = "keys held by a dead letter"
)

// The kinds that may end by themselves.
const (
	Lagging         Kind = "lagging"
	JobFailed       Kind = "job failed"
	JobAbandoned    Kind = "job abandoned"
	NoRelay         Kind = "no relay"
	SlowOutbox      Kind = "slow outbox"
	BlockedMessages Kind = "blocked messages"
	Unswept         Kind = "unswept"
	LongTransaction Kind = "long transaction"
	Unretried       Kind = "unretried"
	LongDeferred    Kind = "long deferred"
)

// singulars are the kinds that need an operator, for one thing.
var singulars = map[Kind]string{
	UnknownOutcomes: "record with an unknown outcome", ParkedSagas: "parked saga", UntakenSagas: "saga that no runner takes",
	DeadMessages: "dead message of the outbox", DeadLetters: "dead letter", HeldKeys: "key held by a dead letter",
}

func (k Kind) counted(count int64) string {
	if count == 1 {
		return "1 " + singulars[k]
	}
	return fmt.Sprint(count, " ", k)
}

// Urgent reports whether work piles up for as long as this lasts.
func (k Kind) Urgent() bool {
	return slices.Contains([]Kind{UntakenSagas, DeadMessages, Lagging, JobAbandoned, NoRelay, SlowOutbox, BlockedMessages, HeldKeys, Unretried}, k)
}

// Need is something that needs attention.
type Need struct {
	// Kind classifies the need.
	Kind Kind
	// Whose is the consumer, saga or job, or a part such as "outbox". What is the problem: "3 dead letters".
	Whose, What string
	// Count is the number of things that need an operator. Since is when the wait began or, for dead letters, when the
	// latest arrived. Both may be zero.
	Count int64
	Since time.Time
	// Next are the arguments of the command that shows more.
	Next []string
}

// String is the need in one line.
func (n Need) String() string { return n.Whose + ": " + n.What }

// Waiting returns what needs an operator, starting with what may cost money.
func Waiting(whole store.Overview, outbox store.OutboxState) (needs []Need) {
	add := func(kind Kind, whose string, count int64, since time.Time, next ...string) {
		if count > 0 {
			needs = append(needs, Need{kind, whose, kind.counted(count), count, since, next})
		}
	}
	for _, one := range whole.Consumers {
		if !one.Shadow {
			add(UnknownOutcomes, one.Name, one.Stuck+one.Unresolved, time.Time{}, "records", "list", "--consumer", one.Name)
		}
	}
	for _, one := range whole.Consumers {
		add(ParkedSagas, one.Name, one.Parked, one.ParkedAt, "saga", "list", one.Name)
	}
	for _, one := range whole.Consumers {
		if whole.Now.Sub(one.DueAt) > LongWaiting {
			add(UntakenSagas, one.Name, one.Due, one.DueAt, "saga", "list", "--live", one.Name)
		}
	}
	add(DeadMessages, "relay", outbox.Dead, time.Time{}, "outbox", "parked", "--dead")
	for _, one := range whole.Consumers {
		add(DeadLetters, one.Name, one.Letters, one.LetterAt, "dead", "list", "--consumer", one.Name)
	}
	return needs
}

// Lags reports whether a consumer needs attention, given its last reported lag and the age of that report.
func Lags(behind, seenAgo time.Duration) bool { return behind > longBehind && seenAgo < longIdle }

// Needs returns everything that needs attention, starting with [Waiting]. reports must be sorted newest first.
func Needs(whole store.Overview, outbox store.OutboxState, reports []store.Reported, deferrals []store.Deferrals) []Need {
	needs := append(Waiting(whole, outbox), OfDeferrals(whole.Now, deferrals...)...)
	add := func(kind Kind, whose, next, format string, args ...any) {
		needs = append(needs, Need{Kind: kind, Whose: whose, What: fmt.Sprintf(format, args...), Next: strings.Fields(next)})
	}
	for _, one := range whole.Consumers {
		if Lags(one.Behind, whole.Now.Sub(one.SeenAt)) {
			add(Lagging, one.Name, "doctor", "is behind by %s", Age(one.Behind))
		}
	}
	needs = append(needs, OfJobs(whole.Now, reports)...)
	switch oldest := outbox.Oldest(); {
	case outbox.Relays == 0 && oldest > 0:
		add(NoRelay, "outbox", "outbox status", "messages wait for %s, and no relay is alive", Age(oldest))
	case oldest > LongWaiting:
		add(SlowOutbox, "outbox", "outbox status", "a message has waited for %s", Age(oldest))
	}
	if outbox.Parked == 1 {
		add(BlockedMessages, "outbox", "outbox parked", "1 message could not be published, or waits behind one")
	} else if outbox.Parked > 1 {
		add(BlockedMessages, "outbox", "outbox parked", "%d messages could not be published, or wait behind one", outbox.Parked)
	}
	inUse := slices.ContainsFunc(whole.Consumers, func(c store.ConsumerState) bool { return whole.Now.Sub(c.Since) > longUnswept })
	for _, one := range whole.Sweeps {
		switch ago := whole.Now.Sub(one.DoneAt); {
		case one.DoneAt.IsZero() && inUse:
			add(Unswept, "clean-up", "sweep status", "%s were never swept", one.Part)
		case !one.DoneAt.IsZero() && ago > longUnswept:
			add(Unswept, "clean-up", "sweep status", "%s were not swept for %s", one.Part, Age(ago))
		}
	}
	if whole.OldestTransaction > longTransaction {
		add(LongTransaction, "database", "doctor", "a transaction has been open for %s, and keeps space from being freed", Age(whole.OldestTransaction))
	}
	return needs
}

// OfJobs returns the needs of scheduled jobs, sorted by name. reports must be sorted newest first.
func OfJobs(now time.Time, reports []store.Reported) (needs []Need) {
	jobs := make(map[string][]store.Reported)
	for _, one := range reports {
		if one.Settings.Job != nil {
			jobs[one.Consumer.Name] = append(jobs[one.Consumer.Name], one)
		}
	}
	for name, said := range jobs {
		add := func(kind Kind, status, what string) {
			needs = append(needs, Need{Kind: kind, Whose: name, What: what, Next: []string{"records", "list", "--status", status, "--consumer", name}})
		}
		last := slices.MaxFunc(said, func(a, b store.Reported) int { return a.Settings.Job.Last.Ended.Compare(b.Settings.Job.Last.Ended) })
		if last.Settings.Job.Last.Failed {
			add(JobFailed, "failed", "its last run has failed")
		}
		// One that is silent for a day was retired on purpose.
		if ago := now.Sub(said[0].At); ago >= Silent && ago < day && said[0].Settings.Job.Next.Before(now) {
			add(JobAbandoned, "processing", "no process has looked after this job for "+Age(ago)+", and a run is due")
		}
	}
	slices.SortStableFunc(needs, func(a, b Need) int { return strings.Compare(a.Whose, b.Whose) })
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
