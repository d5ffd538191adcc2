package saga

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/dedup"
	reasons "github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// apply applies decide's outcome to an instance without leasing it. If the instance can continue, it is due at once.
func (o *Operator) apply(ctx context.Context, id dedup.ClaimID, decide func(ctx context.Context, d *definition, current store.Saga) (outcome, error)) error {
	var was store.Saga
	var out outcome
	now, err := o.sagas.ChangeSaga(ctx, store.SagaLock{ID: id}, func(ctx context.Context, current store.Saga) (change store.SagaChange, err error) {
		was = current
		d, err := o.by(ctx, current)
		if errors.Is(err, errNewer) {
			err = dedup.NotNow(err)
		}
		if err == nil {
			out, err = decide(ctx, d, current)
		}
		if err == nil {
			change, err = d.changeBy(out, current, o.keys)
		}
		if change.Timer == (store.SagaTimer{}) {
			change.Timer.Set = true
		}
		return change, err
	})
	if err == nil && o.told != nil {
		o.told(ctx, was, out, now)
	}
	return err
}

// changeBy returns the change that an outcome makes to an instance. Its timer is zero if the instance can continue
// immediately.
func (d *definition) changeBy(out outcome, current store.Saga, keys store.AEAD) (store.SagaChange, error) {
	next, err := d.plan.after(current.SagaState, out)
	if err != nil {
		return store.SagaChange{}, err
	}
	change := store.SagaChange{State: next, Definition: d.version, Data: current.Data, Event: string(out.what), Who: out.who, Why: out.why}
	if out.data != nil {
		change.Data = out.data
	}
	if change.Reason = out.note; out.err != nil {
		change.Reason = reasons.Sealed(keys, out.err.Error(), false, string(change.Data))
	} else if out.what == overdue && next.Status.Parked() {
		change.Reason = unanswered
	}
	switch {
	case out.what == condemned:
		change.Definition, change.Timer = current.Definition, store.SagaTimer{Remove: true}
	case next.Status.Parked():
		change.Timer = store.SagaTimer{Remove: true}
	case next.Awaiting:
		change.Timer = store.SagaTimer{Set: true, After: d.answerTimeout(next)}
	case out.what == failed && next.Attempts > 0:
		change.Timer = store.SagaTimer{Set: true, After: max(d.step(next).retry.pause(next.Attempts), out.delay)}
	}
	return change, nil
}

// unanswered is the reason of an instance that is parked for want of an answer.
const unanswered = "no answer has come in time: look for the command among its receiver's dead letters and records; " +
	"if it is not there and a retry gets no answer either, its answer is lost: do by hand what the receiver's books lack, and mark the step as done"

// after is [plan.advance], except that a retry also ends a pause, which the state does not show.
func (p plan) after(state store.SagaState, out outcome) (store.SagaState, error) {
	if out.what == retried && out.pausing {
		state.Attempts = 0
		return state, nil
	}
	if out.unsent {
		state.Sent, state.Awaiting = true, true
	}
	return p.advance(state, out.what)
}

// answerTimeout is how long an answer is waited for.
func (d *definition) answerTimeout(state store.SagaState) time.Duration {
	timeout := d.timeout(state)
	if _, back := d.plan.abandon(state); state.Undoing || !back {
		return max(timeout, defaultAnswerTimeout) // on expiry the instance needs an operator
	}
	return timeout
}

// pause returns the backoff after the given number of failures.
func (r Retry) pause(failures int) time.Duration {
	growth := backoff.NewExponentialBackOff()
	growth.InitialInterval, growth.MaxInterval, growth.Multiplier = r.First, r.Longest, 2
	for range failures - 1 {
		_ = growth.NextBackOff()
	}
	return growth.NextBackOff()
}
