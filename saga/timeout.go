package saga

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/store"
)

// A timeout has two sides. What has reached the broker in time counts, so the saga waits until that is handled. What has not begun in time
// must not begin, so a command carries its deadline.

// longestHold is the longest that a timeout waits before it asks again.
const longestHold = 15 * time.Second

// timeOut fires the timer of an instance that waits, unless its answer or event may still be handled.
func (e *effort) timeOut(ctx context.Context) {
	wait := e.wait()
	var held, known bool
	if holds := handle.LinksOf(e.Runner).Holds; holds != nil {
		held, known = holds(ctx, wait)
	}
	if !held { // no broker knows what senders are still to send again
		state, err := e.restores.Read(ctx, e.roles)
		held = err != nil || state.IsSuspect() || state.Open && (!known || state.Doubts(restore.Origin(ctx)))
	}
	if held {
		e.postpone(ctx, pauseAfter(wait.Deadline))
	} else if e.end(ctx, e.askSource(ctx, wait.Deadline)) {
		e.goOn(ctx)
	}
}

// pauseAfter returns how long a timeout waits before it looks again.
func pauseAfter(deadline time.Time) time.Duration {
	return min(max(time.Since(deadline)/4, shortestWait), longestHold)
}

func (e *effort) wait() handle.Wait {
	found := e.found
	wait := handle.Wait{Saga: e.name, Instance: found.ID, Began: found.CreatedAt, Deadline: found.ChangedAt.Add(e.answerTimeout(found.SagaState)), Fired: e.since}
	event := e.action(found.SagaState).event
	if event == nil {
		wait.OrderingKeys = []string{addressOf(found).OrderingKey()}
		return wait
	}
	for _, at := range e.stepsLike(event.Source) {
		if at <= e.plan.index(found.Step) {
			wait.Consumers = append(wait.Consumers, e.steps[at].do.event.Source.Consumer)
			wait.OrderingKeys = append(wait.OrderingKeys, e.definition.orderingKey(found.ID, at))
		}
	}
	return wait
}

// turnsBackUnanswered reports whether an instance turns back if the command that it sends now times out.
func (p plan) turnsBackUnanswered(state store.SagaState) bool {
	state.Sent, state.Done = true, p.withGiven(state.Done[:len(state.Done):len(state.Done)])
	_, back := p.abandon(state)
	return back && !state.Undoing
}

// addDeadline adds the headers that keep a command from beginning after its instance has turned back. Of two clocks it takes the later.
func (d *definition) addDeadline(to map[string]string, current store.Saga) {
	if !d.plan.turnsBackUnanswered(current.SagaState) {
		return
	}
	now, timeout := time.Now(), d.timeout(current.SagaState)
	if current.ChangedAt.After(now) {
		now = current.ChangedAt
	}
	to[address.Deadline], to[address.Timeout] = now.Add(timeout).UTC().Format(time.RFC3339Nano), timeout.String()
}

// deadlines is [handle.Links].Deadlines.
func (v versions) deadlines() (all []handle.Deadline) {
	for _, history := range v {
		d := history.newest()
		for state := d.plan.begin(); !state.Status.Ended(); state = d.plan.forward(append(state.Done, store.DoneStep{Name: state.Step})) {
			if one := d.step(state); one.do.topic != "" && d.plan.turnsBackUnanswered(state) {
				all = append(all, handle.Deadline{Saga: d.name, Step: state.Step, Topic: one.do.topic, Timeout: one.timeout})
			}
		}
	}
	return all
}
