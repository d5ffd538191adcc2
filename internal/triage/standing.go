package triage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/store"
)

// reportsWithin is how far apart the reports of two processes are while both get messages.
const reportsWithin = 90 * time.Second

// FindStandings sets Standings, once Whole and Reports are set. It corrects the Behind of each consumer in Whole, for which the store
// also counts processes that have ended: the sweeper needs that caution, and nobody else does.
func (f *Facts) FindStandings(ctx context.Context, st *roles.Store) (err error) {
	if f.Standings, err = servicestate.LoadStandings(ctx, st); err != nil {
		return err
	}
	for i := range f.Whole.Consumers {
		one := &f.Whole.Consumers[i]
		if fact, has := f.Standings[one.Name]; has {
			if fact.Hears(one.SeenAt); fact.IsOutdatedBy(one.SeenAt) { // it is on a router now
				fact = servicestate.Standing{Loss: fact.Loss, Alive: fact.Alive}
			}
			f.Standings[one.Name] = fact
		}
		if behind, known := f.Standings[one.Name].Behind(); known {
			one.Behind = behind
		} else {
			one.Behind = f.reportedLag(*one)
		}
	}
	return nil
}

// reportedLag is for a consumer whose broker does not tell: the age of the messages that its processes have got last.
func (f Facts) reportedLag(of store.ConsumerState) time.Duration {
	lag, reported := time.Duration(0), false
	for _, one := range f.Reports {
		if one.Consumer.Name != of.Name || one.Consumer.Shadow != of.Shadow || of.SeenAt.Sub(one.At) > reportsWithin {
			continue
		}
		if reported = true; !one.Stamp.IsZero() {
			lag = max(lag, one.At.Sub(one.Stamp))
		}
	}
	if !reported {
		return of.Behind
	}
	return min(lag, of.Behind)
}

// longIdle is how long after its last message a consumer has either caught up or is down. Its last reported lag is then meaningless.
const longIdle = 5 * time.Minute

// LagOf returns the age of the oldest message that a consumer has not finished. known is false if nothing current tells.
func (f Facts) LagOf(consumer string) (lag time.Duration, known bool) {
	now, fact := f.Whole.Now, f.Standings[consumer]
	if lag, known = fact.Behind(); known {
		return lag, fact.IsCurrent(now)
	}
	for _, one := range f.Whole.Consumers {
		if one.Name == consumer && now.Sub(one.SeenAt) < longIdle {
			lag, known = max(lag, one.Behind), true
		}
	}
	return lag, known
}

// oldestUnread returns the time from which a consumer may have unread messages. known is false if its broker does not tell.
func (f Facts) oldestUnread(consumer string) (at time.Time, known bool) {
	now, fact := f.Whole.Now, f.Standings[consumer]
	lag, known := fact.Behind()
	if known && !fact.IsCurrent(now) {
		return fact.Finished, true
	}
	return now.Add(-lag), known
}

func (f Facts) ofStandings() (needs []Need) {
	named := make(map[string]bool)
	names := make(map[string]bool)
	for _, one := range f.Whole.Consumers {
		names[one.Name] = true
	}
	for name, fact := range f.Standings {
		if names[name] = true; fact.Loss.Exists() {
			lost := LostMessages.state(name, fact.Loss.Since, fact.Loss)
			lost.Count = fact.Loss.Count
			needs = append(needs, lost)
		}
		if fact.IsHolding(f.Whole.Now) {
			needs = append(needs, f.ofHeld(name, fact))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) { // so that a process is always named for the same consumer
		if f.Pauses.Has(name) || IsRetired(f.Reports, name) && !f.Standings[name].IsCurrent(f.Whole.Now) {
			continue
		}
		if lag, known := f.LagOf(name); known && Lagging.exceeded(lag) {
			needs = append(needs, Lagging.state(name, time.Time{}, Age(lag)))
		}
		needs = slices.Concat(needs, f.ofBacklog(name), ofProcesses(name, f.Standings[name], f.Whole.Now, named))
	}
	return needs
}

// ofHeld describes the timeouts that wait for a consumer.
func (f Facts) ofHeld(name string, fact servicestate.Standing) Need {
	held := fact.Held
	why := "this consumer has not read up to the deadline"
	switch finished, _ := fact.HasFinished(held.Since, held.Until); {
	case f.Pauses.Has(name):
		why = "this consumer is paused"
	case held.Cause == servicestate.InOutbox:
		why = "their events or answers may still be in the outbox"
	case held.Cause == servicestate.InLetter:
		why = "their events may be dead letters of this consumer, which you must redrive or drop"
	case finished:
		why = "this consumer has deferred the answer or the event"
	case fact.Loss.Exists():
		why = "this consumer has lost messages"
	case !fact.IsCurrent(f.Whole.Now):
		why = "no process runs this consumer"
	}
	verb := "wait"
	if held.Count == 1 {
		verb = "waits"
	}
	need := OverdueSagas.state(name, held.Since, plural.Counted(held.Count, "instance"), quoted(held.Sagas), verb, why)
	need.Count = held.Count
	return need
}

func quoted(names []string) string {
	all := make([]string, len(names))
	for i, one := range names {
		all[i] = strconv.Quote(one)
	}
	return strings.Join(all, " and ")
}

// ofBacklog finds a consumer whose unread messages are halfway to a limit of the broker.
func (f Facts) ofBacklog(name string) []Need {
	now, fact := f.Whole.Now, f.Standings[name]
	oldest, known := f.oldestUnread(name)
	if lag, reported := f.LagOf(name); !known && reported && !fact.IsIdle() {
		oldest = now.Add(-lag)
	} else if !known && !fact.IsCurrent(now) {
		oldest = fact.At
	}
	const past = "its backlog is past half of the retention"
	drops := oldest.Add(fact.Backlog.Keeps)
	switch nears := fact.Backlog.Keeps > 0 && isHalfOver(oldest, drops, now); {
	case nears && !fact.IsCurrent(now):
		return []Need{BacklogDrops.state(name, oldest, "no process reads it, and half of the retention is over", outlook(drops, "", now))}
	case nears:
		return []Need{BacklogDrops.state(name, oldest, past, outlook(drops, "", now))}
	case isHalfFull(fact):
		return []Need{BacklogDrops.state(name, time.Time{}, past, fullness(fact))}
	}
	return nil
}

func isHalfFull(fact servicestate.Standing) bool { return fact.Filled > 0.5 }

func fullness(fact servicestate.Standing) string {
	return fmt.Sprintf("it takes about %.0f%% of %s", 100*min(fact.Filled, 1), fact.Backlog.Limit)
}
