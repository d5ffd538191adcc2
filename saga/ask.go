package saga

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/store"
)

// A step whose event has not come may ask its source; see [Step].Ask. The event may still come afterwards, and has then nothing left to do.

// noteAsked is what the log says of a step that its source has passed.
//
// Invariant: the text is stored, so it never changes.
const noteAsked = "its event has not come, and its source says that it has happened"

// shortestDoubt is the least time for which a source is asked again.
const shortestDoubt = 10 * time.Second

// askSource returns what becomes of an instance whose wait is over.
func (e *effort) askSource(ctx context.Context, deadline time.Time) outcome {
	own := e.definition.step(e.found.SagaState)
	if own.ask == nil || e.found.Undoing {
		return outcome{what: overdue}
	}
	asking, cancel := context.WithTimeout(ctx, min(defaultTimeout, e.config.Lease/2))
	defer cancel()
	data, happened, err := func() (_ []byte, _ bool, err error) {
		defer func() {
			if fault := recover(); fault != nil { // its text may hold data
				err = fmt.Errorf("it has panicked with a %T", fault)
			}
		}()
		return own.ask(asking, e.found.Data)
	}()
	switch late := time.Since(deadline); {
	case err == nil && happened:
		return outcome{what: succeeded, data: data, note: noteAsked}
	case err == nil:
		return outcome{what: overdue}
	case ctx.Err() != nil || late < min(max(own.timeout, shortestDoubt), defaultAnswerTimeout):
		return outcome{err: fmt.Errorf("ask its source: %w", err), delay: pauseAfter(deadline)}
	}
	return outcome{what: condemned, err: fmt.Errorf("its source can't say whether the event has happened: mark the step as done if so, "+
		"turn back if not, or retry to wait again: %w", err)}
}

// errAnticipated rolls back the change for the event of a step that its source has passed.
var errAnticipated = errors.New("the step has gone on without this event")

// anticipated returns the key under which an event counts as that of a step which its source has passed, or the zero Key. Only the
// first event does, and only if it agrees. Any other is for a later step, or is too late.
func (r *Runner) anticipated(ctx context.Context, d *definition, current store.Saga, from handle.Source, event reflect.Value) (key dedup.Key, err error) {
	steps := d.stepsFor(current.ID, from, event)
	if !slices.ContainsFunc(steps, func(at int) bool { return d.steps[at].ask != nil }) || !d.brings(steps, from) || current.Unreadable != nil {
		return key, nil //nolint:nilerr // take reports data that can't be read
	}
	log, err := r.store.SagaLog(ctx, current.ID, longestLog)
	if err != nil {
		return key, err
	}
	for _, at := range steps {
		name := d.plan[at].Name
		if !slices.ContainsFunc(log, func(one store.SagaEntry) bool { return one.Step == name && one.Reason == noteAsked }) {
			continue
		}
		if _, err := d.steps[at].do.take(current.Data, event); dedup.ClassOf(err) == dedup.ClassPermanent {
			break
		}
		key := dedup.Key{Scope: dedup.Global, ID: dedup.JoinParts(current.ID.String(), began(current), name, "event")}
		if first, err := handle.LinksOf(r).Claim(ctx, key); first || err != nil {
			return key, err
		}
	}
	return dedup.Key{}, nil
}
