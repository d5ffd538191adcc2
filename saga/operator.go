package saga

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Operator applies manual decisions to instances. Use the store's ListSagas to find parked instances, and SagaLog for
// their history. It needs no running [Runner]: the instance continues when one runs.
type Operator struct {
	keys   store.AEAD // for the errors of steps, which only a runner has
	sagas  store.Sagas
	timers store.SagaTimers // nil if the store lacks the role
	// by finds the definition by which an instance is changed. It may read in the change's transaction.
	by func(ctx context.Context, current store.Saga) (*definition, error)
	// told, if not nil, is called after each change.
	told func(ctx context.Context, was store.Saga, out outcome, now store.Saga)
	// expected, if not nil, is the version that the instance must have.
	expected *int64
}

// NewOperator returns an operator that needs no definitions: it uses the rules that [Runner.Run] stores. Its methods
// return [store.ErrNoSagaRules] if no runner has stored the rules of an instance's version.
func NewOperator(st store.Sagas) *Operator {
	return &Operator{sagas: st, timers: roles.Of(st).SagaTimers, by: storedRules(st)}
}

// Expecting returns a copy of o for optimistic locking: its Retry, TurnBack and MarkDone return [store.ErrSagaMoved]
// unless the instance's [store.Saga].Version equals version.
func (o *Operator) Expecting(version int64) *Operator {
	expecting := *o
	expecting.expected = &version
	return &expecting
}

// Retry runs an instance's current step or compensation again now, with all its attempts. The instance must be parked,
// or pause after a failure: one whose step is running, or that awaits an answer, is refused with [ErrNotParked]. So is
// one that pauses, if the store lacks the role [store.SagaTimers].
//
// A step that failed permanently gets new keys for its effects; any other keeps its keys. One that is parked as partly
// done, after a call to a provider took effect, makes no call and is parked again. who and why are recorded in
// the audit trail, and must be 1 to 255 bytes each. Other errors: [store.ErrNoSaga].
func (o *Operator) Retry(ctx context.Context, id dedup.ClaimID, who, why string) error {
	return o.operate(ctx, id, retried, who, why)
}

// TurnBack makes a parked or running instance compensate its completed steps. If an action may be in progress, its
// outcome is determined first. who and why are as for Retry. Errors: [ErrCannotTurnBack], [store.ErrNoSaga].
func (o *Operator) TurnBack(ctx context.Context, id dedup.ClaimID, who, why string) error {
	return o.operate(ctx, id, turned, who, why)
}

// MarkDone continues a parked instance as if its current step or compensation had succeeded. Use it after doing that
// work by hand. who and why are as for Retry. Errors: [ErrNotParked], [store.ErrNoSaga].
func (o *Operator) MarkDone(ctx context.Context, id dedup.ClaimID, who, why string) error {
	return o.operate(ctx, id, marked, who, why)
}

func (o *Operator) operate(ctx context.Context, id dedup.ClaimID, what event, who, why string) error {
	err := errors.New("who, why: one is missing")
	if who != "" && why != "" {
		err = o.apply(ctx, id, func(ctx context.Context, _ *definition, current store.Saga) (out outcome, err error) {
			if o.expected != nil && current.Version != *o.expected {
				return outcome{}, store.ErrSagaMoved
			}
			if out = (outcome{what: what, who: who, why: why}); what == retried {
				out.pausing, err = o.pauses(ctx, current)
				if err == nil && !out.pausing && !current.Status.Parked() {
					err = fmt.Errorf("it is %s, and does not pause after a failure: %w", current.Status, ErrNotParked)
				}
			}
			return out, err
		})
	}
	if err != nil {
		return fmt.Errorf("saga %s: %s: %w", id, what, err)
	}
	return nil
}

// pauses reports whether an instance only waits for the next try of its step.
func (o *Operator) pauses(ctx context.Context, current store.Saga) (bool, error) {
	if o.timers == nil || current.Status.Parked() || current.Status.Ended() || current.Awaiting {
		return false, nil
	}
	return o.timers.SagaPauses(ctx, current.ID)
}

// Choices previews the decisions that an operator can make about an instance.
type Choices struct {
	// Now is the instance's current state.
	Now store.Saga
	// Retry, TurnBack and MarkDone preview the [Operator] methods of the same names.
	Retry, TurnBack, MarkDone Choice
}

// Choice is the result that one decision would have.
type Choice struct {
	// State is the instance's state after the decision.
	State store.SagaState
	// Err is [ErrNotParked] or [ErrCannotTurnBack] if the decision is not possible.
	Err error
}

// Choices previews the decisions for an instance without changing it. Errors: [store.ErrNoSaga], and
// [store.ErrNoSagaRules], in which case choices.Now is still set.
func (o *Operator) Choices(ctx context.Context, id dedup.ClaimID) (choices Choices, err error) {
	var d *definition
	if choices.Now, err = o.sagas.FindSaga(ctx, id); err == nil {
		d, err = o.by(ctx, choices.Now)
	}
	pausing := false
	if err == nil {
		pausing, err = o.pauses(ctx, choices.Now)
	}
	if err != nil {
		return choices, fmt.Errorf("saga %s: %w", id, err)
	}
	for what, choice := range map[event]*Choice{retried: &choices.Retry, turned: &choices.TurnBack, marked: &choices.MarkDone} {
		choice.State, choice.Err = d.plan.after(choices.Now.SagaState, outcome{what: what, pausing: pausing})
	}
	return choices, nil
}
