package triage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Pause is that of one consumer, or one that an operator considers.
type Pause struct {
	// Since is when it began, and Oldest the estimated time of the oldest message that waits.
	Since, Oldest time.Time

	// Sagas says how they depend on the consumer.
	Sagas servicestate.SagaLinks

	last contract.Deployment
	// open are the consumer's records that have not ended.
	open []store.RecordState
}

// PauseOf describes a pause that begins at since. It needs Whole and Standings.
func (f Facts) PauseOf(consumer string, signed *contract.Contract, since time.Time) Pause {
	p := Pause{Since: since, Oldest: since, Sagas: f.Standings[consumer].Sagas}
	if last := signed.Last(); last != nil {
		p.last, p.Sagas.Commands = *last, p.Sagas.Commands || last.Commands
	}
	if fact := f.Standings[consumer]; !fact.At.IsZero() && fact.Backlog != (horizon.Backlog{}) {
		p.last.Backlog = fact.Backlog
	}
	if oldest, known := f.oldestUnread(consumer); known {
		p.Oldest = oldest
		return p
	}
	for _, one := range f.Whole.Consumers {
		if one.Name == consumer && !one.Shadow {
			p.Oldest = since.Add(-max(one.Behind, 0))
		}
	}
	return p
}

// DropsAt returns from when the broker may drop unread messages for their age; zero if it has no such limit.
func (p Pause) DropsAt() time.Time {
	if p.last.Backlog.Keeps <= 0 {
		return time.Time{}
	}
	return p.Oldest.Add(p.last.Backlog.Keeps)
}

// Limit names what else may drop unread messages, or is empty.
func (p Pause) Limit() string { return p.last.Backlog.Limit }

// Outlook says when the broker drops unread messages.
func (p Pause) Outlook(now time.Time) string { return outlook(p.DropsAt(), p.Limit(), now) }

// ForSagas says what the pause does to sagas, or is empty.
func (p Pause) ForSagas(now time.Time) string {
	var parts []string
	for i, one := range p.Sagas.Steps {
		if slices.ContainsFunc(p.Sagas.Steps[:i], func(sooner servicestate.Step) bool { return sooner.Saga == one.Saga }) {
			continue
		}
		from := "from now on"
		if left := p.Oldest.Add(one.Timeout).Sub(now); left > 0 {
			from = "the first in about " + Age(left)
		}
		parts = append(parts, fmt.Sprintf("instances of saga %q turn back when step %s has waited for %s, %s", one.Saga, one.Name, Age(one.Timeout), from))
	}
	if len(parts) == 0 && p.Sagas.Commands {
		parts = append(parts, "a saga that sends it a command turns back when the Timeout of its step is over, by default after 15m")
	}
	var foreign []string
	isAwaited := p.Sagas.Answers || p.Sagas.Events
	for _, one := range p.Sagas.Feeds {
		if isAwaited = isAwaited || one.Awaited; !one.Awaited && !slices.Contains(foreign, one.Type) {
			foreign = append(foreign, one.Type)
		}
	}
	if isAwaited {
		parts = append(parts, "sagas wait for it, also past their timeouts")
	}
	if len(foreign) > 0 {
		parts = append(parts, "a saga of another service that waits for its "+quoted(foreign)+" turns back when the Timeout of its step is over")
	}
	return strings.Join(parts, "; ")
}

func outlook(at time.Time, limit string, now time.Time) string {
	var parts []string
	switch {
	case at.After(now):
		parts = append(parts, "the broker drops unread messages in about "+Age(at.Sub(now)))
	case !at.IsZero():
		parts = append(parts, "the broker may be dropping unread messages already")
	}
	if limit != "" {
		parts = append(parts, limit+" may drop messages at any time")
	}
	return cmp.Or(strings.Join(parts, ", and "), "no limit is known by which the broker drops unread messages")
}

// Pauses are those of a store, by the names of their consumers.
type Pauses map[string]Pause

// PausesOf takes one read, and another for each pause. It only estimates their Oldest; see [Facts.FindPauses].
func PausesOf(ctx context.Context, st *roles.Store, whole store.Overview) (Pauses, error) {
	return Facts{Whole: whole}.readPauses(ctx, st)
}

func (f Facts) readPauses(ctx context.Context, st *roles.Store) (Pauses, error) {
	state, err := servicestate.LoadLifecycle(ctx, st)
	if err != nil {
		return nil, err
	}
	all := make(Pauses)
	for name, since := range state.Paused {
		signed, err := servicestate.ContractOf(ctx, st.Lifecycle, name)
		if err != nil {
			return nil, err
		}
		all[name] = f.PauseOf(name, signed, since)
	}
	return all, nil
}

// Has reports whether a consumer is paused.
func (all Pauses) Has(consumer string) bool { return !all[consumer].Since.IsZero() }

// Explain reports whether the clean-up of a stream waits for the group of a paused consumer.
func (all Pauses) Explain(wait store.StreamWait) bool {
	for name, one := range all {
		if cmp.Or(one.last.Group, name) == wait.Group && strings.HasSuffix(strings.TrimSuffix(wait.Stream, `"`), "watermill_"+one.last.Topic) {
			return true
		}
	}
	return false
}

// Excuse returns deferrals in which the retries of paused consumers are not late.
func (all Pauses) Excuse(deferrals []store.Deferrals) []store.Deferrals {
	deferrals = slices.Clone(deferrals)
	for i := range deferrals {
		if one := &deferrals[i]; all.Has(one.Consumer) {
			one.Unretried, one.Overdue, one.Retrying = 0, 0, 0
		}
	}
	return deferrals
}

// mostOpen is the largest page of [store.RecordLister].ListRecords.
const mostOpen = 1000

// FindPauses sets Pauses, once Whole and Standings are set.
func (f *Facts) FindPauses(ctx context.Context, st *roles.Store) (err error) {
	if f.Pauses, err = f.readPauses(ctx, st); err != nil {
		return err
	}
	lister := st.RecordLister
	for name, one := range f.Pauses {
		if lister == nil || !one.last.Leased {
			continue
		}
		if one.open, err = lister.ListRecords(ctx, store.RecordQuery{Consumer: name, Which: store.ChooseProcessing}, mostOpen); err != nil {
			return err
		}
		f.Pauses[name] = one
	}
	return nil
}

func (f Facts) ofPauses() (needs []Need) {
	now := f.Whole.Now
	for name, one := range f.Pauses {
		paused := Paused.state(name, one.Since)
		switch at := one.DropsAt(); {
		case !at.IsZero() && isHalfOver(one.Oldest, at, now):
			needs = append(needs, PauseDrops.state(name, one.Oldest, one.Outlook(now)))
		case isHalfFull(f.Standings[name]):
			needs = append(needs, PauseDrops.state(name, one.Since, fullness(f.Standings[name])))
		case !at.IsZero(), one.Limit() != "":
			paused.What += "; " + one.Outlook(now)
		}
		if text := one.ForSagas(now); text != "" {
			paused.What += "; " + text
		}
		reports := slices.DeleteFunc(slices.Clone(f.Reports), func(r store.Reported) bool { return r.Consumer.Name != name || r.Consumer.Shadow })
		if slices.ContainsFunc(reports, func(r store.Reported) bool { return alive(now, r) && one.isIgnoredIn(r) }) {
			needs = append(needs, PauseIgnored.state(name, one.Since))
		}
		if window := one.window(now, len(reports) > 0 && reports[0].Settings.Recovery == string(dedup.SafeToRepeat)); window != "" {
			needs = append(needs, PauseWindow.state(name, one.Since, window))
		}
		needs = append(needs, paused)
	}
	return needs
}

func isHalfOver(from, until, now time.Time) bool { return now.Sub(from) > until.Sub(now) }

// reportedWithin is the time in which a process obeys a pause, and stores the report of its last handler.
const reportedWithin = time.Minute

// isIgnoredIn relies on this: a process reports only when it gets a message.
func (p Pause) isIgnoredIn(report store.Reported) bool {
	return report.Settings.Front == "messages" && report.At.Sub(p.Since) > reportedWithin+report.Settings.HandlerTimeout
}

// window says which window a waiting retry may miss, or returns "". repeats means that the consumer's recovery is SafeToRepeat. No store
// has the length of that window, so it counts from its start.
func (p Pause) window(now time.Time, repeats bool) string {
	var first time.Time
	unknown := false
	for _, one := range p.open {
		if runs := !one.Record.Released && one.Record.LockedUntil.After(now); runs || one.Consumer.Shadow {
			continue
		}
		unknown = unknown || !one.Record.Released
		// The end also comes with an error. One before the pause is not its fault.
		if until, _ := one.Repeatable(); until.After(p.Since) && isHalfOver(one.CreatedAt, until, now) {
			first = earlier(first, until)
		}
	}
	switch {
	case first.After(now):
		return "a provider forgets its call in " + Age(first.Sub(now))
	case !first.IsZero():
		return "a provider may have forgotten its call"
	case unknown && repeats:
		return "its window of SafeToRepeat runs out meanwhile"
	}
	return ""
}
