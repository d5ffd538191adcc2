package oncebox

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// The timers of sagas meet the consumers here: a timeout waits for those that could bring its answer, and a receiver learns which
// steps turn back without it.

// holdsTimeout is [handle.Links].Holds.
func (c *core) holdsTimeout(ctx context.Context, wait handle.Wait) (held, known bool) {
	r := c.running.Load()
	if r == nil {
		return false, false
	}
	known, hasAnswers := true, len(wait.Consumers) > 0
	for _, one := range r.wired {
		if !slices.Contains(wait.Consumers, one.name) && (len(wait.Consumers) > 0 || one.takes() != answers) {
			continue
		}
		held, tells := r.holdsFor(ctx, one, wait)
		if held {
			return true, true
		}
		known, hasAnswers = known && tells, hasAnswers || one.topic == c.answerTopic()
	}
	if !hasAnswers {
		return r.holdsForOthers(ctx, wait)
	}
	return false, known
}

// holdsFor is holdsTimeout for one consumer that could bring the answer or the event.
func (r *run) holdsFor(ctx context.Context, w *wired, wait handle.Wait) (held, known bool) {
	if w.takes() == events || slices.ContainsFunc(r.wired, func(one *wired) bool { return one.receives }) { // its answer may be in this outbox
		if wait, held = r.contracts.Upstream(ctx, w.contract, wait); held {
			return true, true
		}
	}
	switch finished, known := r.contracts.HasFinished(ctx, w.contract, wait); {
	case known && !finished:
		r.contracts.Hold(ctx, w.name, wait, "")
	case w.hasDeferredFor(ctx, wait): // in this order, since a message is deferred before its ack
		r.contracts.Hold(ctx, w.name, wait, servicestate.InDeferral)
	case r.hasLetterFor(ctx, w, wait):
		r.contracts.Hold(ctx, w.name, wait, servicestate.InLetter)
	default:
		return false, known
	}
	return true, true
}

// hasDeferredFor reports whether a consumer may have deferred what an instance waits for.
func (w *wired) hasDeferredFor(ctx context.Context, wait handle.Wait) bool {
	return w.defers() && slices.ContainsFunc(wait.OrderingKeys, func(key string) bool {
		has, err := w.engine.HasDeferred(ctx, w.topic, key)
		return has || err != nil
	})
}

// redriveWithin is how long a redriven event may take to its handler.
const redriveWithin = 30 * time.Second

// hasLetterFor reports whether the event or answer of an instance may be a dead letter, or has just been one. One that can't be read may be of any instance.
func (r *run) hasLetterFor(ctx context.Context, w *wired, wait handle.Wait) bool {
	const page = 100
	st, which := r.db.roles, store.LetterQuery{Consumer: w.name}
	for more := st.LetterLister != nil; more; {
		letters, err := st.LetterLister.ListLetters(ctx, which, page)
		if err != nil {
			return !errors.Is(err, store.ErrNoRights)
		}
		for _, one := range letters {
			step, _ := letter.StepOf(one.Reason)
			isUnread := one.Class == dedup.ClassInvalidKey && triage.FlawOf(one) != triage.NoHandler
			if !one.LastAt.Before(wait.Began) && (isUnread || step.Instance == wait.Instance && !letter.IsMissed(one.Reason)) {
				return true
			}
			which.Before, which.BeforeID = one.LastAt, one.ID
		}
		more = len(letters) == page && !which.Before.Before(wait.Began)
	}
	if st.Auditing == nil {
		return false
	}
	trail, _ := st.Auditing.Trail(ctx, store.TrailQuery{}, page) // a role may lack the right
	return slices.ContainsFunc(trail, func(one store.TrailEntry) bool {
		return one.Consumer == w.name && one.Verb == store.VerbRedrive && r.storeNow().Sub(one.At) < redriveWithin
	})
}

// holdsForOthers is holdsTimeout for answers that another process takes. Its fact says where that stands.
func (r *run) holdsForOthers(ctx context.Context, wait handle.Wait) (held, known bool) {
	topic := r.answerTopic()
	if topic == "" {
		return false, false
	}
	facts, err := servicestate.LoadStandings(ctx, r.db.roles)
	if err != nil {
		return true, true
	}
	var latest string // an earlier name may not be retired yet
	for name, fact := range facts {
		if fact.Sagas.Answers && fact.Topic == topic && fact.At.After(facts[latest].At) {
			latest = name
		}
	}
	finished, known := facts[latest].HasFinished(wait.Began, wait.Deadline)
	if held = known && !finished; held {
		r.contracts.Hold(ctx, latest, wait, "")
	}
	return held, known
}

// describeForSagas tells a consumer's fact how sagas depend on it.
func (r *run) describeForSagas(w *wired) {
	w.contract.NoteSagas(func(s *servicestate.SagaLinks) {
		s.Answers, s.Events, s.Commands = w.takes() == answers, w.takes() == events, w.receives
	})
	w.scope.feeds = r.feedsOf(w)
	if !w.receives || len(r.sagas) == 0 {
		return
	}
	runner, err := r.runner()
	if err != nil { // the start reports it
		return
	}
	for _, one := range handle.LinksOf(runner).Deadlines {
		if one.Topic == w.topic {
			w.addStep(servicestate.Step{Saga: one.Saga, Name: one.Step, Timeout: one.Timeout})
		}
	}
}

// noteStep learns from a command how long its saga waits.
func (w *wired) noteStep(command *message.Message) {
	step := servicestate.Step{Saga: command.Metadata[address.Saga], Name: address.StepOf(command.Metadata)}
	step.Timeout, _ = time.ParseDuration(command.Metadata[address.Timeout]) // zero for none
	if step.Timeout > 0 && address.IsName(step.Name) && len(step.Saga) <= dedup.MaxScopeBytes && headers.IsPlain(step.Saga) {
		w.addStep(step)
	}
}

func (w *wired) addStep(step servicestate.Step) {
	w.noteSagas(func(s *servicestate.SagaLinks) { s.Steps = servicestate.WithLink(s.Steps, step) })
}

// noteSagas stores at once what is new, since a pause or a crash may follow.
func (w *wired) noteSagas(change func(*servicestate.SagaLinks)) {
	if r := w.scope.of.running.Load(); w.contract.NoteSagas(change) && r != nil {
		r.contracts.LookSoon()
	}
}

// feeds learns which events a consumer publishes, in a service that takes part in sagas.
type feeds struct {
	of *wired
	// waiting are the consumers of Await. receives means that another takes commands.
	waiting  []*wired
	receives bool
}

// feedsOf returns nil if the service takes no such part.
func (r *run) feedsOf(w *wired) *feeds {
	all := &feeds{of: w}
	for _, one := range r.wired {
		if all.receives = all.receives || one.receives; one.takes() == events {
			all.waiting = append(all.waiting, one)
		}
	}
	if !all.receives && all.waiting == nil {
		return nil
	}
	return all
}

// note is for each message that the consumer publishes. One that names no type may be of any.
func (f *feeds) note(published outbox.Message) {
	feed := servicestate.Feed{Topic: published.Topic, Type: published.Headers[msgtype.NameMetadata]}
	for _, one := range f.waiting {
		for _, awaited := range one.contract.Terms.Types {
			feed.Awaited = feed.Awaited || one.topic == feed.Topic && (feed.Type == "" || slices.Contains(awaited.Names, feed.Type))
		}
	}
	if len(feed.Type) > dedup.MaxScopeBytes || !headers.IsPlain(feed.Type) {
		feed.Type = ""
	}
	if feed.Awaited || f.receives && feed.Type != "" {
		f.of.noteSagas(func(s *servicestate.SagaLinks) { s.Feeds = servicestate.WithLink(s.Feeds, feed) })
	}
}

// storeNow estimates the time of the store's clock.
func (c *core) storeNow() time.Time {
	if r := c.running.Load(); r != nil {
		return r.contracts.StoreNow()
	}
	return time.Now()
}
