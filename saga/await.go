package saga

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/store"
)

// A step that waits for an event is like a command that is never sent, with the event as its answer. An instance stores no event
// before its step: the event's consumer keeps it until then. So one that the instance never reaches is not lost with it.

// awaiting is a step that waits for the events of a source, in the newest version of its saga that has one.
type awaiting struct {
	of *definition
	*handle.Event
}

// sourcesOf returns the step for each source. The error names sources that several steps or sagas have.
func sourcesOf(known versions) (map[handle.Source]awaiting, error) {
	all := make(map[handle.Source]awaiting)
	for _, history := range known {
		for _, d := range history {
			for _, one := range d.steps {
				event := one.do.event
				if event == nil {
					continue
				}
				if other, has := all[event.Source]; has && (other.of == d || other.of.name != d.name) {
					return nil, fmt.Errorf("two steps wait for %v through consumer %q: give each a consumer with a name of its own", event.Source.Type, event.Source.Consumer)
				}
				all[event.Source] = awaiting{d, event}
			}
		}
	}
	return all, nil
}

// errNotNeeded rolls back a change for an event that its instance has no step for.
var errNotNeeded = errors.New("the instance's version does not wait for this event")

// deliver is the runner's [handle.Deliver].
func (r *Runner) deliver(ctx context.Context, from handle.Source, event reflect.Value) error {
	waits, known := r.sources[from]
	if !known {
		return fmt.Errorf("event for a saga: no step waits for %v", from.Type)
	}
	key := waits.Key(event)
	if key.ID == "" {
		return nil
	}
	id, _, err := waits.of.identify(key)
	if err != nil {
		return dedup.Permanent(fmt.Errorf("event for a saga: key: %w", err))
	}
	step := letter.Step{Saga: waits.of.name, Name: waits.of.plan[waits.of.stepFor(from)].Name, Instance: id}
	err = r.apply(ctx, id, func(_ context.Context, d *definition, current store.Saga) (outcome, error) {
		return d.take(current, from, event)
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errNotNeeded):
		r.voice.unneeded.Log(ctx, r.config.Logger, slog.LevelInfo, step.Saga, "event is acked: its instance has an older version, which does not wait for it",
			"saga", step.Saga, "instance", id.String())
		return nil
	case errors.Is(err, letter.ErrLateEvent), errors.Is(err, errForeign):
		err = dedup.Permanent(err)
	}
	return &stepError{step, fmt.Errorf("event for a saga: %w", err)}
}

// stepError names the step of an event, for its dead letter.
type stepError struct {
	step letter.Step
	err  error
}

func (e *stepError) Error() string { return e.step.Into(e.err.Error()) }
func (e *stepError) Unwrap() error { return e.err }

// stepFor returns the index of the step that waits for the events of a source, or -1.
func (d *definition) stepFor(from handle.Source) int {
	return slices.IndexFunc(d.steps, func(one step) bool { return one.do.event != nil && one.do.event.Source == from })
}

// The bounds of an early event's pause. It grows while the instance stands still.
const shortestWait, longestWait = 250 * time.Millisecond, 30 * time.Second

// take returns what an event does to an instance.
func (d *definition) take(current store.Saga, from handle.Source, event reflect.Value) (outcome, error) {
	at := d.stepFor(from)
	if at < 0 {
		return outcome{}, errNotNeeded
	}
	isDone := slices.ContainsFunc(current.Done, func(done store.DoneStep) bool { return done.Name == d.plan[at].Name })
	switch state := current.SagaState; {
	case state.Status == store.SagaCompleted && !isDone:
		return outcome{}, errNotNeeded
	case d.plan.hasTurnedBack(state):
		return outcome{}, fmt.Errorf("%w: it has turned back", letter.ErrLateEvent)
	case isDone:
		return outcome{}, fmt.Errorf("%w: the step is done", letter.ErrLateEvent)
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
