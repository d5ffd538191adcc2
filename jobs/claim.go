package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"runtime/debug"
	"slices"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// state is the result of trying to start the run for a scheduled time.
type state int

const (
	settled state = iota // it was begun, here or elsewhere
	waits                // another run of the job is running, or a restore is open
)

var (
	errBeside = errors.New("another run of this job is at work")
	errMissed = errors.New("missed: no process could begin it in time")
	errTried  = errors.New("abandoned: too many tries have failed, or ended their process")
	errLater  = errors.New("abandoned: the run for a later time stands for it")
)

// claim starts the run for a scheduled time, unless another process has started it or another run blocks it.
func (w *watch) claim(ctx context.Context, due plan) (state, error) {
	id, err := dedup.NewClaimID(w.config.Name, jobrun.Key(due.at))
	if err != nil {
		return 0, err
	}
	if restored, err := w.restores.Held(ctx, w.roles); restored.Holds() || err != nil { // the run would miss what is still to be replayed
		return waits, err
	}
	if most := w.mostBeside(due); most > 0 {
		beside, own, err := w.underWay(ctx, due.at, id)
		switch {
		case err != nil:
			return 0, err
		case own:
			return settled, nil
		case beside >= most:
			return waits, nil
		}
	}
	r := run{watch: w, plan: due, claim: id, began: make(chan struct{})}
	ended := make(chan error, 1)
	w.running.Go(func() { ended <- r.do(ctx) })
	select {
	case <-r.began:
		return settled, nil
	case err := <-ended:
		return stateOf(err)
	}
}

// mostLate is the number of concurrent runs at which catch-up runs wait.
const mostLate = 10

// mostBeside returns the number of other runs that blocks this one, or zero for no limit.
func (w *watch) mostBeside(due plan) int {
	switch {
	case due.missed, due.replaced:
		return 0
	case !w.config.Overlap:
		return 1
	case due.late:
		return mostLate
	}
	return 0
}

// stateOf interprets the error of a run that did not start.
func stateOf(err error) (state, error) {
	_, early := errors.AsType[earlyError](err)
	switch {
	case err == nil, early, errors.Is(err, errMissed), errors.Is(err, errTried), errors.Is(err, errLater), errors.Is(err, consumer.ErrBusy),
		errors.Is(err, consumer.ErrFailedBefore), errors.Is(err, consumer.ErrUnresolved), errors.Is(err, consumer.ErrExpired):
		return settled, nil
	case errors.Is(err, errBeside):
		return waits, nil
	}
	return 0, err
}

// underWay counts the job's other active runs, and reports whether the run for a time, which has this claim, is active.
func (w *watch) underWay(ctx context.Context, at time.Time, claim dedup.ClaimID) (beside int, own bool, err error) {
	records, err := w.processing(ctx)
	for _, one := range records {
		switch {
		case !one.Record.LockedUntil.After(one.Now):
		case one.ClaimID == claim:
			own = true
		default:
			beside++
		}
	}
	if err == nil && beside == 0 && !w.config.Overlap {
		beside, err = w.neighbours(ctx, at)
	}
	return beside, own, err
}

// neighbours counts the active runs for the times before and after one. It asks for their claims, since a store's list may lack
// a run that has just begun.
func (w *watch) neighbours(ctx context.Context, at time.Time) (active int, err error) {
	for _, one := range []time.Time{w.schedule.latest(at.Add(-time.Second)), w.schedule.next(at)} {
		id, err := dedup.NewClaimID(w.config.Name, jobrun.Key(one))
		if err != nil {
			return 0, err
		}
		held, err := ask(ctx, func(ctx context.Context) (*store.HeldRecord, error) { return w.store.Find(ctx, id, "") })
		if err != nil {
			return 0, err
		}
		if held != nil && !held.Record.Status.Terminal() && held.Record.LockedUntil.After(held.Now) {
			active++
		}
	}
	return active, nil
}

// run is a run that this process tries to start.
type run struct {
	*watch
	plan
	claim dedup.ClaimID
	began chan struct{} // closed when the function begins
	since time.Time
	last  bool // this try is the last one
}

// causeOf returns the text of a run's error without the names of its consumer and its claim.
func causeOf(err error) string { return ofClaim.ReplaceAllString(err.Error(), "") }

var ofClaim = regexp.MustCompile(`^(consumer .+?: claim [0-9a-f-]{36}: )+`)

// do claims the time, and runs the function if it is free.
func (r *run) do(ctx context.Context) error {
	reply, outcome := r.runs.Handle(restore.WithOrigin(ctx, r.at), engine.Input{ // a run from before a restore waits for an operator
		Key: jobrun.Key(r.at), Sent: engine.SentOf(ctx), Unwritten: r.failure, Guarded: r.config.Transactional,
		Run: func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
			return store.Answer{}, r.handle(ctx)
		},
	})
	err := outcome.Err()
	ended := reply.Recorded || errors.Is(err, consumer.ErrUnresolved)
	switch {
	case r.since.IsZero() && (!ended || reply.Verdict == dedup.FailedBefore):
		return err // another process has the run
	case err != nil && ended:
		text, facts := "run of a job has failed", []any{"known", reply.Recorded, "cause", mask.Pattern(causeOf(err))}
		if r.missed {
			text, facts = "times of a job were missed: no process could begin a run", []any{"missed", r.passed + 1}
		}
		r.say(ctx, slog.LevelWarn, text, facts...)
	case err != nil && ctx.Err() == nil && !r.store.Classify(err).Counted(): // repeats until the cause is fixed
		if times := r.refusal.Due(""); times > 0 {
			r.say(ctx, slog.LevelWarn, "run of a job fails for a reason outside it, and is tried again until it can be done",
				"class", r.store.Classify(err), "times", times)
		}
	case err != nil:
		r.say(ctx, slog.LevelInfo, "run of a job has not come to its end, and is tried again", "cause", mask.Pattern(causeOf(err)))
	}
	r.note(func(now time.Time) {
		r.says.Running = slices.DeleteFunc(r.says.Running, func(one store.JobRun) bool { return one.For.Equal(r.at) })
		if !ended {
			if r.says.Retrying.IsZero() { // for the last report of a process that stops
				r.says.Retrying = now
			}
			return
		}
		r.says.Last = store.JobRun{For: r.at, Began: r.since, Ended: now, Failed: err != nil}
		r.says.Runs++
		if err != nil {
			r.says.Failed++
		}
	})
	return err
}

// handle runs the function under the lease.
func (r *run) handle(ctx context.Context) error {
	if r.missed {
		return dedup.Permanent(errMissed)
	}
	held, err := r.store.Find(ctx, r.claim, "")
	if err != nil {
		return dedup.NotNow(dedup.NoEffect(err))
	}
	switch {
	case held == nil:
	case r.replaced:
		return r.giveUp(ctx, errLater, held)
	case held.Attempts >= r.config.MaxAttempts:
		return r.giveUp(ctx, errTried, held)
	case delayIn(held.Reason) > 0 && held.Record.LockVersion != r.seen+1: // another process has tried it meanwhile
		return dedup.NotNow(dedup.NoEffect(earlyError(held.Reason)))
	}
	if !r.config.Overlap {
		if alone, err := r.isAlone(ctx); err != nil || !alone {
			return dedup.NotNow(dedup.NoEffect(errors.Join(errBeside, err)))
		}
	}
	r.note(func(now time.Time) {
		r.since = now
		r.says.Running = append(r.says.Running, store.JobRun{For: r.at, Began: now, Overdue: r.overdue(now)})
	})
	if r.passed > 0 {
		r.say(ctx, slog.LevelInfo, "run of a job stands for earlier times that were missed", "missed", r.passed)
	}
	close(r.began)
	r.last = held != nil && held.Attempts+1 >= r.config.MaxAttempts
	switch err = r.guarded(ctx, r.call); {
	case ctx.Err() != nil && r.config.Transactional:
		return dedup.NoEffect(err)
	case err == nil, ctx.Err() != nil: // a shutdown, or the lease is lost
		return err
	}
	return r.failure(err)
}

// guarded calls work, in a transaction if the job is transactional. It then calls nothing if an earlier try has committed.
func (r *run) guarded(ctx context.Context, work func(context.Context) error) error {
	if r.writes == nil {
		return work(ctx)
	}
	_, outcome := engine.TransactionalOf(r.writes).Handle(consumer.WithSent(ctx, time.Time{}), engine.Input{
		Key: jobrun.WritesKey(r.at),
		Run: func(ctx context.Context, _ store.Tracking) (store.Answer, error) { return store.Answer{}, work(ctx) },
	})
	return outcome.Err()
}

// failure marks the error of the function or of its writes, by whether the run is to be tried again.
func (r *run) failure(err error) error {
	switch {
	case r.writes != nil && errors.Is(err, engine.ErrBusy): // a dead machine's transaction of this run is still open
		return dedup.NoEffect(dedup.NotNow(err))
	case r.config.Recovery == dedup.Manual, r.last && r.store.Classify(err).Counted():
		return dedup.Permanent(err)
	case errors.Is(err, errors.ErrUnsupported) && !store.HasTransactions(r.store): // Settle would refuse each rerun too
		return dedup.Permanent(err)
	}
	return dedup.NoEffect(withDelay(err)) // no effect that forbids a retry
}

// isAlone is asked under the lease. Processes with different schedules may have claimed different times at the same moment.
// The one that has come later sees the other, or both do.
func (r *run) isAlone(ctx context.Context) (bool, error) {
	beside, _, err := r.underWay(ctx, r.at, r.claim)
	excluding := r.roles.Excluding
	if err != nil || beside > 0 || excluding == nil {
		return beside == 0, err
	}
	return ask(ctx, func(ctx context.Context) (bool, error) { return excluding.Exclude(ctx, r.config.Name, r.claim) })
}

// giveUp returns the permanent error of an abandoned run, with the reason for its last failure, if known. It returns nil if the
// last try has committed just before its process died.
func (r *run) giveUp(ctx context.Context, why error, held *store.HeldRecord) error {
	if held.Reason != "" {
		why = fmt.Errorf("%w; the last: %s", why, held.Reason)
	}
	return dedup.NoEffect(r.guarded(ctx, func(context.Context) error { return dedup.Permanent(why) }))
}

// call calls Config.Do. A panic becomes an error, whose stack trace is stored in the record.
func (r *run) call(ctx context.Context) (err error) {
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("panic: %v\n%s", fault, debug.Stack())
		}
	}()
	return r.config.Do(ctx, r.at)
}

// say logs a line about the run. Warnings include the command that shows its record.
func (r *run) say(ctx context.Context, level slog.Level, text string, about ...any) {
	facts := append([]any{"job", r.config.Name, "for", r.at, "claim", r.claim.String()}, about...)
	if level >= slog.LevelWarn {
		facts = append(facts, r.roles.Next("records", "show", r.claim.String())...)
	}
	r.config.Logger.Log(ctx, level, text, facts...)
}
