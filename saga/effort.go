package saga

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// effort is a runner's work on an instance that it has taken.
type effort struct {
	*Runner
	*definition
	taken store.TakenSaga
	found store.Saga // current, unless it was changed concurrently
	since time.Time  // before it was taken, or its lease extended
	// lastingKeys is the result of hasLastingKeys, from the first step on.
	lastingKeys bool
	// lost is what is known of the instance's lost run, for the current step.
	lost lostRun
}

// outcome is the result of a step.
type outcome struct {
	what  event
	data  []byte        // nil: unchanged
	err   error         // of a failure
	delay time.Duration // before the next run, at least
	note  string        // for the log, in place of a failure
	// unsent means that the step counts as sent first, although no command leaves: a run that a restore has lost may have sent it.
	unsent bool

	who, why string // of an operator's decision
	pausing  bool   // the decision has found the instance between two tries of its step
}

// Timeouts and delays for the runner's own operations.
const (
	saveTimeout  = 10 * time.Second
	sendTimeout  = 30 * time.Second
	outageDelay  = time.Second
	keylessDelay = 2 * time.Second
)

// work advances an instance until it ends or has to wait.
func (r *Runner) work(ctx context.Context, taken atHand) {
	failpoint.Hit(failpoint.SagaTaken)
	ctx = resume(ctx, taken.Saga)
	defer func() {
		if fault := recover(); fault != nil { // its lease runs out, as if the process had died
			r.config.Logger.ErrorContext(ctx, "runner panicked", "saga", taken.Name, "instance", taken.ID.String(), "fault", fmt.Sprintf("%T", fault))
		}
	}()
	e := &effort{Runner: r, taken: taken.TakenSaga, found: taken.Saga, since: taken.since}
	var err error
	e.definition, err = r.known.of(taken.Saga)
	untouched := taken.Version == taken.TimerVersion
	switch deaths := taken.Vain - 1; {
	case errors.Is(err, errNewer): // it was changed while it was taken
		e.postpone(ctx, 0)
	case taken.Unreadable != nil:
		r.voice.keyless.Log(ctx, r.config.Logger, slog.LevelError, taken.Name, "saga waits for a process that has its key",
			"saga", taken.Name, "instance", taken.ID.String(), "error", taken.Unreadable)
		e.postpone(ctx, keylessDelay)
	case err != nil:
		e.save(ctx, outcome{what: condemned, err: err})
	case deaths >= r.config.MaxDeaths:
		e.save(ctx, outcome{what: condemned, err: fmt.Errorf("%d processes have died at this step, or could not save it", deaths)})
	case taken.Awaiting && untouched:
		e.timeOut(ctx)
	case !taken.Awaiting && taken.Attempts > 0 && e.awaitsReplay(ctx):
		e.postpone(ctx, servicestate.RestorePause)
	case !taken.Awaiting:
		e.goOn(ctx)
	}
}

func (e *effort) goOn(ctx context.Context) {
	for {
		if ctx.Err() != nil {
			e.postpone(ctx, 0)
			return
		}
		if !e.step(ctx) {
			return
		}
	}
}

// step does or undoes one step, and reports whether to go on at once.
func (e *effort) step(ctx context.Context) (on bool) {
	if e.config.Tracer != nil {
		var span trace.Span
		ctx, span = e.traceStep(ctx)
		defer span.End()
	}
	defer func() {
		if fault := recover(); fault != nil { // its text may hold data
			on = e.save(ctx, outcome{what: failed, err: fmt.Errorf("step panicked with a %T", fault)})
		}
	}()
	var err error
	if e.lastingKeys, err = e.hasLastingKeys(ctx); err == nil {
		e.lost, err = e.readLostRun(ctx)
	}
	if err != nil {
		return e.end(ctx, outcome{err: err, delay: outageDelay})
	}
	ctx = e.passOn(ctx)
	if out := e.holdStep(); out.what != "" {
		return e.endHeld(ctx, out)
	}
	if e.plan.kindOf(e.found.SagaState) != leased {
		return e.transact(ctx)
	}
	var out outcome
	if inDoubt(e.found.SagaState) {
		out = e.lookInto(ctx)
	} else {
		out = e.perform(ctx, e.action(e.found.SagaState), e.found.Undoing, e.found.Generation)
	}
	failpoint.Hit(failpoint.SagaPerformed)
	return e.end(ctx, out)
}

// end saves a step's outcome, or releases the instance if there is none.
func (e *effort) end(ctx context.Context, out outcome) (on bool) {
	switch {
	case out.what == unclear && e.found.Status == store.SagaUnknown: // there is no news
		out.delay = e.config.LookAgain
	case out.what != "":
		return e.save(ctx, out)
	default:
		e.logWaits(ctx, e.found, out.err)
	}
	e.postpone(ctx, out.delay)
	return false
}

// save stores a step's outcome, and reports whether to continue immediately.
func (e *effort) save(ctx context.Context, out outcome) bool {
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	if held := e.holdTurn(saving, out); held.err != nil {
		return e.end(ctx, held)
	}
	on, err := e.commit(saving, store.SagaLock{IdleTimeout: saveTimeout}, func(context.Context, store.Saga) (outcome, error) { return out, nil })
	if err != nil {
		e.leave(ctx, err)
	}
	return on
}

// commit applies the outcome that decide returns, and reports whether to continue immediately. decide may write in the
// instance's transaction.
func (e *effort) commit(ctx context.Context, lock store.SagaLock, decide func(ctx context.Context, current store.Saga) (outcome, error)) (on bool, err error) {
	var out outcome
	var timer store.SagaTimer
	lock.ID, lock.Seen = e.found.ID, &e.found
	saved, err := e.store.ChangeSaga(ctx, lock, func(ctx context.Context, current store.Saga) (change store.SagaChange, err error) {
		if out, err = decide(ctx, current); err != nil {
			return change, err
		}
		change, err = e.changeBy(out, current, e.keys)
		on = err == nil && !change.State.Status.Ended() && change.Timer == store.SagaTimer{}
		switch {
		case on && time.Since(e.since) > e.config.Lease/2:
			change.Timer = store.SagaTimer{Set: true, After: e.config.Lease}
		case change.State.Status == store.SagaUnknown && !change.State.Awaiting && e.plan.kindOf(change.State) == leased:
			change.Timer = store.SagaTimer{Set: true, After: e.config.LookAgain}
		}
		timer = change.Timer
		return change, err
	})
	if err != nil {
		return false, err
	}
	failpoint.Hit(failpoint.SagaSaved)
	e.logGoesOn(ctx, e.found)
	if e.config.Tracer != nil {
		traceOutcome(ctx, out, saved)
	}
	e.tell(ctx, e.found, out, saved)
	e.found = saved
	if timer.Set {
		e.taken.TimerVersion, e.taken.Takes, e.since = saved.Version, 0, time.Now()
	}
	return on, nil
}

// leave stops work on an instance after a commit that failed or has an unknown outcome.
func (e *effort) leave(ctx context.Context, err error) {
	if errors.Is(err, store.ErrSagaMoved) || errors.Is(err, store.ErrNoSaga) {
		return // the concurrent change has also set its timer
	}
	if e.classify(ctx, err).what == "" { // logTaken reports outages of the store
		e.postpone(ctx, outageDelay)
		return
	}
	e.config.Logger.WarnContext(ctx, "saga can't be saved: it is tried again when its lease has run out, and parked after some times",
		"saga", e.name, "instance", e.found.ID.String(), "error", err)
}

// postpone releases the instance, to be due again after the delay.
func (e *effort) postpone(ctx context.Context, after time.Duration) {
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	taken := e.taken
	taken.Saga = e.found
	if err := e.store.PostponeSaga(saving, taken, after); err != nil { // then its lease runs out
		e.config.Logger.DebugContext(ctx, "saga can't be given back", "saga", taken.Name, "instance", taken.ID.String(), "error", err)
	}
}

// classify maps an error to an outcome. The outcome has no event if the failure is not the instance's fault.
func (e *effort) classify(ctx context.Context, err error) outcome {
	class := e.store.Classify(err)
	switch {
	case errors.Is(err, errData), class == dedup.ClassPermanent && errors.Is(err, store.ErrManagedTx): // its writes may have committed
		return outcome{what: condemned, err: err}
	case class == dedup.ClassInfrastructure, class == dedup.ClassCanceled && ctx.Err() != nil:
		return outcome{err: err, delay: soon(err)}
	case class == dedup.ClassPermanent:
		return outcome{what: refused, err: err}
	}
	return outcome{what: failed, err: err, delay: dedup.DelayOf(err)}
}
