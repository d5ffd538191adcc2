package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// look is a snapshot of the store, shared by all pages and tabs.
type look struct {
	store.Overview
	Outbox   store.OutboxState
	Troubles []trouble
	// Deferrals has the consumers that have deferred messages.
	Deferrals []store.Deferrals
	// Flows has the consumers, and OutboxFlow the outbox.
	Flows      []flow
	OutboxFlow flow
	Jobs       []triage.Job
	contracts  triage.Contracts
	pauses     triage.Pauses
	reports    []store.Reported
	counts     map[triage.Kind]int64
	standings  servicestate.Standings
	// mark is a digest of what needs attention. It does not include ages.
	mark string
}

func (c *Console) look(ctx context.Context) (look, error) {
	return c.looks.get(ctx, "", func(ctx context.Context) (l look, err error) {
		var beside sync.WaitGroup
		var outboxErr error
		var down []string
		beside.Go(func() { // on a second connection, while letters are counted
			if l.Outbox, _, outboxErr = triage.OutboxOf(ctx, c.roles); outboxErr == nil {
				l.reports, outboxErr = triage.ReportsOf(ctx, c.roles, "", store.ReportsCurrent)
			}
			if outboxErr == nil {
				down, outboxErr = c.unavailableTopics(ctx, l.Outbox)
			}
		})
		if l.Deferrals, err = triage.DeferredKeysOf(ctx, c.roles); err == nil { // first, since such a message may become a letter
			l.Overview, err = c.store.Overview(ctx)
		}
		beside.Wait()
		if err = cmp.Or(err, outboxErr); err != nil {
			return l, err
		}
		l.Deferrals = slices.DeleteFunc(l.Deferrals, func(one store.Deferrals) bool { return one.Messages == 0 })
		facts := triage.Facts{Whole: l.Overview, Outbox: l.Outbox, Deferrals: l.Deferrals, Reports: l.reports}
		if err := l.complete(ctx, c.roles.WithContractsOnce(), &facts); err != nil {
			return l, err
		}
		needs := facts.Needs()
		l.pauses, l.standings, l.counts = facts.Pauses, facts.Standings, make(map[triage.Kind]int64)
		for _, one := range needs {
			l.counts[one.Kind] += one.Count
			l.mark = digest(l.mark, string(one.Kind), one.Whose, fmt.Sprint(one.Count))
		}
		l.mark = digest(append(down, l.mark)...)
		l.Troubles = c.troubles(needs, l.Outbox, down)
		return l, nil
	})
}

// complete reads the other facts, and what shows the running system.
func (l *look) complete(ctx context.Context, st *roles.Store, facts *triage.Facts) (err error) {
	if err := facts.Complete(ctx, st); err != nil {
		return err
	}
	if l.contracts, err = triage.ContractsOf(ctx, st); err != nil {
		return err
	}
	counted, err := servicestate.LoadTraffic(ctx, st)
	l.Flows, l.OutboxFlow = flowsOf(*facts, l.contracts, counted), flowOfOutbox(l.Outbox, counted, l.Now)
	l.Jobs = triage.JobsOf(l.Now, l.reports)
	return err
}

// recentLook is look, unless there is one that is younger than limit. age is how old the result is then.
func (c *Console) recentLook(ctx context.Context, limit time.Duration) (l look, age time.Duration, err error) {
	if last, age, there := c.looks.recent("", limit); there {
		return last, age, nil
	}
	l, err = c.look(ctx)
	return l, 0, err
}

// consumer returns the state of the named consumer or saga.
func (l look) consumer(name string) (state store.ConsumerState, known bool) {
	at := slices.IndexFunc(l.Consumers, func(one store.ConsumerState) bool { return one.Name == name })
	if at < 0 {
		return state, false
	}
	return l.Consumers[at], true
}

// IsJob reports whether a consumer's name is that of a job.
func (l look) IsJob(name string) bool {
	return slices.ContainsFunc(l.Jobs, func(one triage.Job) bool { return one.Name == name })
}

// LiveSagas counts the instances that are in progress.
func (l look) LiveSagas() (count int64) {
	for _, one := range l.Consumers {
		if l.contracts[one.Name] == nil { // a receiver of commands keeps its results as instances
			count += one.Sagas
		}
	}
	return count
}

// Swept is when a part was swept last; zero for never.
func (l look) Swept() (last time.Time) {
	for _, one := range l.Sweeps {
		if one.DoneAt.After(last) {
			last = one.DoneAt
		}
	}
	return last
}

// tab is an entry of the navigation.
type tab struct {
	Link, Name string
	Count      int64
}

// waiting counts deferred messages without the copies by which dead letters hold their keys.
func waiting(of store.Deferrals) int64 { return of.Messages - of.Held }

// tabs returns the navigation.
func (c *Console) tabs(l look) []tab {
	var deferred int64
	for _, one := range l.Deferrals {
		deferred += waiting(one)
	}
	all := []tab{
		{"./", "Now", int64(len(l.Troubles))}, {"consumers", "Consumers", int64(len(l.pauses))}, {"letters", "Letters", l.counts[triage.DeadLetters]},
		{"deferred", "Deferred", deferred}, {"unknown", "Unknown", l.counts[triage.UnknownOutcomes]}, {"sagas", "Sagas", l.counts[triage.ParkedSagas]},
		{"jobs", "Jobs", 0}, {"outbox", "Outbox", l.Outbox.Parked + l.Outbox.Dead}, {"trail", "Trail", 0},
	}
	return slices.DeleteFunc(all, func(one tab) bool { return c.lacks(one.Link) != "" })
}

// Lagging counts the consumers that do not keep up. That needs an operator only after a while.
func (l look) Lagging() (count int) {
	for _, one := range l.Flows {
		if one.Pace.Sign == "warn" {
			count++
		}
	}
	return count
}

func (l look) title() string {
	switch {
	case len(l.Troubles) == 0 && l.Lagging() > 0:
		return "Not keeping up: " + plural(l.Lagging(), "consumer")
	case len(l.Troubles) == 0:
		return "Nothing needs attention"
	case len(l.Troubles) == 1:
		return "1 thing needs attention"
	}
	return fmt.Sprint(len(l.Troubles), " things need attention")
}

// pulse tells an open page that it is out of date. A page that an operator is working on does not refresh itself.
func (v *visit) pulse(ctx context.Context) error {
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	news := ""
	if l.mark != v.form.Get("seen") {
		news = "Changed: " + l.title()
	}
	return v.tell(map[string]string{"news": news})
}
