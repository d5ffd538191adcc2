package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/store"
)

// A step that waits for an event is like a command that is never sent, with the event as its answer. An instance stores no event
// before its step: the event's consumer keeps it until then. So one that the instance never reaches is not lost with it.

// sourcesOf returns, for each source, the newest version of its saga that waits for its events. The error names a source that
// several sagas have.
func sourcesOf(known versions) (map[handle.Source]*definition, error) {
	all := make(map[handle.Source]*definition)
	for _, history := range known {
		for _, d := range history {
			for _, one := range d.steps {
				event := one.do.event
				if event == nil {
					continue
				}
				if other, has := all[event.Source]; has && other.name != d.name {
					return nil, fmt.Errorf("two sagas wait for %v through consumer %q: give each a consumer with a name of its own", event.Source.Type, event.Source.Consumer)
				}
				all[event.Source] = d
			}
		}
	}
	return all, nil
}

// errForOtherConsumer rolls back a change for an event that another consumer gives to its instance.
var errForOtherConsumer = errors.New("another consumer has this event too")

// errNotNeeded rolls back a change for an event that its instance has no step for.
var errNotNeeded = errors.New("the instance's version does not wait for this event")

// deliver is the runner's [handle.Links].Deliver.
func (r *Runner) deliver(ctx context.Context, from handle.Source, event reflect.Value) error {
	newest, known := r.sources[from]
	if !known {
		return fmt.Errorf("event for a saga: no step waits for %v", from.Type)
	}
	instances, err := newest.instancesFor(from, event)
	if err != nil {
		return dedup.Permanent(fmt.Errorf("event for a saga: key: %w", err))
	}
	for _, id := range instances {
		if err := r.deliverTo(ctx, id, from, event); err != nil {
			return err
		}
	}
	return nil
}

func (r *Runner) deliverTo(ctx context.Context, id dedup.ClaimID, from handle.Source, event reflect.Value) error {
	var key dedup.Key
	err := r.apply(ctx, id, func(ctx context.Context, d *definition, current store.Saga) (_ outcome, err error) {
		if key, err = r.anticipated(ctx, d, current, from, event); key.ID != "" || err != nil {
			return outcome{}, cmp.Or(err, errAnticipated)
		}
		return d.take(current, from, event)
	})
	if errors.Is(err, errAnticipated) { // the store may have rolled back the claim with the change
		_, err = handle.LinksOf(r).Claim(ctx, key)
	}
	if err == nil {
		return nil
	}
	return r.undelivered(ctx, id, from, event, err)
}

// lateness is the runner's [handle.Links].Lateness.
func (r *Runner) lateness(ctx context.Context, from handle.Source, event reflect.Value) error {
	newest := r.sources[from]
	if newest == nil {
		return nil
	}
	instances, _ := newest.instancesFor(from, event) // its first copy has reported that
	for _, id := range instances {
		if found, err := r.store.FindSaga(ctx, id); err == nil && found.Definition == newest.version {
			if _, err := newest.take(found, from, event); errors.Is(err, letter.ErrLateEvent) {
				return r.undelivered(ctx, id, from, event, err)
			}
		}
	}
	return nil
}

// undelivered returns the error for an event that has not moved its instance, or nil if that is no fault.
func (r *Runner) undelivered(ctx context.Context, id dedup.ClaimID, from handle.Source, event reflect.Value, err error) error {
	newest := r.sources[from]
	steps := newest.stepsFor(id, from, event)
	switch {
	case errors.Is(err, errNotNeeded):
		r.voice.unneeded.Log(ctx, r.config.Logger, slog.LevelInfo, newest.name, "event is acked: its instance has an older version, which does not wait for it",
			"saga", newest.name, "instance", id.String())
		return nil
	case errors.Is(err, errForOtherConsumer):
		return nil
	case errors.Is(err, letter.ErrLateEvent), errors.Is(err, errForeign):
		err = dedup.Permanent(err)
	}
	if err = fmt.Errorf("event for a saga: %w", err); len(steps) == 0 { // its key changes from call to call
		return err
	}
	if errors.Is(err, store.ErrNoSaga) && !newest.brings(steps, from) {
		return nil
	}
	if errors.Is(err, store.ErrNoSaga) {
		err = r.nameOtherSaga(ctx, from, event, err)
	}
	at := steps[0]
	if len(steps) > 1 && errors.Is(err, letter.ErrLateEvent) {
		at = r.stepWithoutEvent(ctx, newest, id, steps)
	}
	return &stepError{letter.Step{Saga: newest.name, Name: newest.plan[at].Name, Instance: id}, err}
}

// nameOtherSaga explains the error of an event without an instance, if another saga has one for it. It is no reason to ack: the
// event may be meant for both, and this saga's instance be still to start.
func (r *Runner) nameOtherSaga(ctx context.Context, from handle.Source, event reflect.Value, err error) error {
	for source, other := range r.sources {
		if other.name == r.sources[from].name || !source.IsLike(from) {
			continue
		}
		instances, _ := other.instancesFor(source, event) // its own consumer reports that
		if slices.ContainsFunc(instances, func(id dedup.ClaimID) bool { _, err := r.store.FindSaga(ctx, id); return err == nil }) {
			return fmt.Errorf("%w; saga %q has one: if the event is only for that, drop it, and let Await return the zero Key for such events", err, other.name)
		}
	}
	return err
}

// stepWithoutEvent returns the first of these steps that has had no event, or else the last. Only the log knows, once steps are undone.
func (r *Runner) stepWithoutEvent(ctx context.Context, d *definition, id dedup.ClaimID, steps []int) (at int) {
	log, _ := r.store.SagaLog(ctx, id, longestLog) // it only names a letter's step
	for _, at = range steps {
		if outcomeIn(log, address.Address{Step: d.plan[at].Name, Generation: 1}) != succeeded {
			break
		}
	}
	return at
}

// stepError names the step of an event, for its dead letter.
type stepError struct {
	step letter.Step
	err  error
}

func (e *stepError) Error() string { return e.step.Into(e.err.Error()) }
func (e *stepError) Unwrap() error { return e.err }

// instancesFor returns those that the steps of a source name for an event. There is one, or none, unless their keys differ.
func (d *definition) instancesFor(from handle.Source, event reflect.Value) (all []dedup.ClaimID, err error) {
	for _, one := range d.steps {
		if waits := one.do.event; waits == nil || waits.Source != from {
			continue
		}
		id, err := d.instanceFor(one.do.event, event)
		if err != nil {
			return nil, err
		}
		if !id.IsZero() && !slices.Contains(all, id) {
			all = append(all, id)
		}
	}
	return all, nil
}

// instanceFor returns zero if the event is for none.
func (d *definition) instanceFor(waits *handle.Event, event reflect.Value) (id dedup.ClaimID, err error) {
	if key := waits.Key(event); key.ID != "" {
		id, _, err = d.identify(key)
	}
	return id, err
}

// stepsLike returns the indices of the steps that wait for the events of a source, through whichever consumer.
func (d *definition) stepsLike(from handle.Source) (all []int) {
	for i, one := range d.steps {
		if one.do.event != nil && one.do.event.Source.IsLike(from) {
			all = append(all, i)
		}
	}
	return all
}

// stepsFor returns those of stepsLike that would take an event for an instance. A single one is not asked: the newest version has the say.
func (d *definition) stepsFor(id dedup.ClaimID, from handle.Source, event reflect.Value) []int {
	all := d.stepsLike(from)
	if len(all) == 1 {
		return all
	}
	return slices.DeleteFunc(all, func(at int) bool {
		named, _ := d.instanceFor(d.steps[at].do.event, event) // its own consumer reports a wrong key
		return named != id
	})
}

// brings reports whether a source is to give an event to one of the steps that would take it.
//
// Invariant: one claim moves one step, so of the consumers that have an event only the first step's does.
func (d *definition) brings(steps []int, from handle.Source) bool {
	return d.steps[steps[0]].do.event.Source == from
}

// orderingKey is the runner's [handle.Links].OrderingKey. An early event must not hold up that of an earlier step.
func (r *Runner) orderingKey(from handle.Source, event reflect.Value) string {
	newest := r.sources[from]
	if newest == nil {
		return ""
	}
	instances, _ := newest.instancesFor(from, event) // the handler reports that
	if len(instances) == 0 {
		return ""
	}
	steps := newest.stepsFor(instances[0], from, event)
	if len(steps) == 0 {
		return ""
	}
	return newest.orderingKey(instances[0], steps[0])
}

// orderingKey is that of the events for an instance that a step is the first to take.
func (d *definition) orderingKey(id dedup.ClaimID, step int) string {
	return dedup.JoinParts(id.String(), d.plan[step].Name)
}

// The bounds of an early event's pause. It grows while the instance stands still.
const shortestWait, longestWait = 250 * time.Millisecond, 30 * time.Second

// take returns what an event does to an instance.
func (d *definition) take(current store.Saga, from handle.Source, event reflect.Value) (outcome, error) {
	steps := d.stepsFor(current.ID, from, event)
	switch {
	case !slices.ContainsFunc(steps, func(at int) bool { return d.steps[at].do.event.Source == from }):
		return outcome{}, errNotNeeded
	case !d.brings(steps, from):
		return outcome{}, errForOtherConsumer
	}
	var at int
	var isDone bool
	for _, at = range steps {
		if isDone = slices.ContainsFunc(current.Done, func(done store.DoneStep) bool { return done.Name == d.plan[at].Name }); !isDone {
			break
		}
	}
	switch state := current.SagaState; {
	case state.Status == store.SagaCompleted && !isDone && at == steps[0]:
		return outcome{}, errNotNeeded
	case d.plan.hasTurnedBack(state):
		return outcome{}, fmt.Errorf("%w: it has turned back", letter.ErrLateEvent)
	case isDone, state.Status == store.SagaCompleted:
		return outcome{}, letter.ErrSecondEvent
	case state.Undoing || state.Step != d.plan[at].Name || !state.Sent:
		pause := min(time.Since(current.ChangedAt), d.steps[at].timeout) / 4
		return outcome{}, &handle.EarlyError{After: min(max(pause, shortestWait), longestWait)}
	case current.Unreadable != nil:
		return outcome{}, dedup.NotNow(current.Unreadable)
	}
	data, err := d.steps[at].do.take(current.Data, event)
	if err != nil && dedup.ClassOf(err) == dedup.ClassPermanent {
		return outcome{what: refused, err: err}, nil
	}
	return outcome{what: succeeded, data: data}, err
}
