package oncebox

import (
	"context"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/standing"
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
		finished, tells := r.contracts.HasFinished(ctx, one.contract, wait)
		unread := tells && !finished
		if unread || one.hasDeferredFor(ctx, wait) { // in this order, since a message is deferred before its ack
			r.contracts.Hold(ctx, one.name, wait, !unread)
			return true, true
		}
		known, hasAnswers = known && tells, hasAnswers || one.topic == c.answerTopic()
	}
	if !hasAnswers {
		return r.holdsForOthers(ctx, wait)
	}
	return false, known
}

// hasDeferredFor reports whether a consumer may have deferred what an instance waits for.
func (w *wired) hasDeferredFor(ctx context.Context, wait handle.Wait) bool {
	return w.defers() && slices.ContainsFunc(wait.OrderingKeys, func(key string) bool {
		has, err := w.engine.HasDeferred(ctx, w.topic, key)
		return has || err != nil
	})
}

// holdsForOthers is holdsTimeout for answers that another process takes. Its fact says where that stands.
func (r *run) holdsForOthers(ctx context.Context, wait handle.Wait) (held, known bool) {
	topic := r.answerTopic()
	if topic == "" {
		return false, false
	}
	facts, err := standing.Load(ctx, r.db.roles)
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
		r.contracts.Hold(ctx, latest, wait, false)
	}
	return held, known
}

// describeForSagas tells a consumer's fact how sagas depend on it.
func (c *core) describeForSagas(w *wired) {
	w.contract.Sagas = standing.Sagas{Answers: w.takes() == answers, Events: w.takes() == events, Commands: w.receives}
	if !w.receives || len(c.sagas) == 0 {
		return
	}
	runner, err := c.runner()
	if err != nil { // the start reports it
		return
	}
	for _, one := range handle.LinksOf(runner).Deadlines {
		if one.Topic == w.topic {
			w.contract.NoteStep(standing.Step{Saga: one.Saga, Name: one.Step, Timeout: one.Timeout})
		}
	}
}

// noteStep learns from a command how long its saga waits.
func (w *wired) noteStep(command *message.Message) {
	step := standing.Step{Saga: command.Metadata[address.Saga], Name: address.StepOf(command.Metadata)}
	step.Timeout, _ = time.ParseDuration(command.Metadata[address.Timeout]) // zero for none
	if step.Timeout > 0 && address.IsName(step.Name) && len(step.Saga) <= dedup.MaxScopeBytes && headers.IsPlain(step.Saga) {
		w.contract.NoteStep(step)
	}
}

// storeNow estimates the time of the store's clock.
func (c *core) storeNow() time.Time {
	if r := c.running.Load(); r != nil {
		return r.contracts.StoreNow()
	}
	return time.Now()
}
