package saga

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// definition is a Definition without the type of its data.
type definition struct {
	name      string
	version   int
	retention time.Duration
	lasting   bool // its new instances ask for lasting keys
	maxBytes  int  // of the data
	plan      plan
	steps     []step
}

// step is a Step on data in JSON.
type step struct {
	do, undo action
	retry    Retry
	// timeout limits the action, and undoTimeout the compensation.
	timeout, undoTimeout time.Duration
	// ask is nil without [Step].Ask.
	ask func(ctx context.Context, data []byte) (changed []byte, happened bool, err error)
}

func (s Step[T]) untypedAsk(maxBytes int) func(context.Context, []byte) ([]byte, bool, error) {
	if s.Ask == nil {
		return nil
	}
	return func(ctx context.Context, data []byte) (changed []byte, happened bool, err error) {
		changed, err = edit(data, maxBytes, func(typed *T) (err error) {
			happened, err = s.Ask(ctx, typed)
			return err
		})
		return changed, happened, err
	}
}

func (d Definition[T]) untyped() definition {
	made := definition{name: d.Name, version: d.Version, retention: d.Retention, lasting: d.LastingKeys, maxBytes: d.MaxDataBytes}
	if end := d.RolledBack; end.kind != "" {
		retry := Retry{}.withDefaults()
		made.steps = []step{{undo: end.untyped(d.MaxDataBytes), retry: retry, undoTimeout: end.kind.timeout()}}
		made.plan = plan{{Name: rolledBack, Kind: local, Undo: end.kind, Given: true, Attempts: retry.MaxAttempts}}
	}
	for i, s := range d.Steps {
		last, waits, undoTimeout := i == len(d.Steps)-1, s.Do.event() != nil, s.Timeout
		if waits {
			undoTimeout = s.Compensate.kind.timeout()
		}
		made.steps = append(made.steps, step{s.Do.untyped(d.MaxDataBytes), s.Compensate.untyped(d.MaxDataBytes), s.Retry, s.Timeout, undoTimeout, s.untypedAsk(d.MaxDataBytes)})
		made.plan = append(made.plan, rule{
			Name: s.Name, Kind: s.Do.kind, Undo: s.Compensate.kind, Harmless: s.NoCompensation != "", Attempts: s.Retry.MaxAttempts, Event: waits,
			// Nothing comes after the last one that could fail.
			Pivot: s.Pivot || last && s.Compensate.kind == "" && s.NoCompensation == "",
		})
	}
	return made
}

// step returns the instance's current step.
func (d *definition) step(state store.SagaState) *step { return &d.steps[d.plan.index(state.Step)] }

// action is what the instance is to do next, if it is not in doubt.
func (d *definition) action(state store.SagaState) *action {
	if state.Undoing {
		return &d.step(state).undo
	}
	return &d.step(state).do
}

// timeout limits what the instance is to do next.
func (d *definition) timeout(state store.SagaState) time.Duration {
	if state.Undoing {
		return d.step(state).undoTimeout
	}
	return d.step(state).timeout
}
