package saga

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/servicestate"
	reasons "github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// An instance that is older than a restore has had a lost run, which may have gone further, or turned back. So it sends no command by
// itself, and takes no way that could miss that run's effects: it is parked. The replayed answers of that run lead it on.

// What an operator is asked to do.
const (
	askReceiver = "; ask the command's receiver: if it took effect, mark the step as done, also before you turn back; if not, retry it"
	askAnswer   = "; its command may have been sent: a replayed answer moves it on; if the receiver has never had the command, retry"
	askUndone   = "; an earlier step may have been compensated: if so, turn back; if not, retry"
	askLater    = "; a later step may have been done: undo it by hand and turn back, or finish this step"
	askReplay   = "; what it waits for may have come in time: replay that, or mark the step as done; if it never came, turn back"
)

// What the log keeps of a lost run's answers. The first is followed by that run's [address.Address].Began, and the second by a step.
//
// Invariant: these texts are stored, so they never change.
const (
	noteBegan  = "answered for the run that a restore has lost, which began as "
	noteUndone = letter.UndoneByLostRun
)

// lostRun is zero for an instance that no restore concerns.
type lostRun struct {
	// reason begins each reason for which the instance is parked.
	reason string
	log    []store.SagaEntry
	// replays means that its answers are replayed.
	replays bool
	// held is the outcome that takes the place of the current step's command, or zero.
	held outcome
	// told means that an operator has decided after all its answers were replayed. So they show each command that it has sent.
	told bool
}

// distrustedUntil returns the time up to which the saga's instances are distrusted, or zero.
func (e *effort) distrustedUntil(ctx context.Context) (time.Time, error) {
	if e.roles.Distrusting == nil {
		return time.Time{}, nil
	}
	return e.pasts[e.name].cutoff.Read(ctx, func(ctx context.Context) (time.Time, error) {
		own, err := e.roles.Distrusting.Distrusted(ctx, store.Consumer{Name: e.name, Retention: e.retention})
		if err != nil {
			return own, err
		}
		state, err := e.restores.Read(ctx, e.roles)
		return age.Cutoffs{Distrusted: own, Restore: state}.LostUntil(), err
	})
}

// readLostRun asks the store only if a restore may hold the current step.
func (e *effort) readLostRun(ctx context.Context) (lostRun, error) {
	if !e.sendsCommand() && !e.mayBeUndone(e.found.SagaState) {
		return lostRun{}, nil
	}
	return e.lostRun(ctx)
}

func (e *effort) lostRun(ctx context.Context) (lostRun, error) {
	until, err := e.distrustedUntil(ctx)
	if err != nil || !restore.Origin(ctx).Before(until) {
		return lostRun{}, err
	}
	log, err := e.store.SagaLog(ctx, e.found.ID, longestLog)
	lost := lostRun{reason: reasons.Restored(until), log: log, replays: e.restores.Known().Replays()}
	lacksAnswer := slices.ContainsFunc(log, func(one store.SagaEntry) bool { return one.Event == string(marked) })
	if replays := handle.LinksOf(e.Runner).Replays; lost.replays && !lacksAnswer && replays != nil && lost.decided("", anyhow) {
		lost.told = replays(ctx)
	}
	return lost, err
}

func anyhow(store.SagaEntry) bool { return true }

// isOver reports whether the lost run is known to have ended before a command that the instance has sent since.
func (l lostRun) isOver() bool {
	return l.told && l.decided(askAnswer, func(next store.SagaEntry) bool { return next.Event == string(retried) && !next.Undoing })
}

// sendsAsLostRun reports whether the next command has the key that the lost run would have given it, so that it can only be a duplicate.
func (e *effort) sendsAsLostRun() bool {
	return e.lost.told && (e.found.Undoing || slices.ContainsFunc(e.found.Done, func(done store.DoneStep) bool {
		rule := e.plan[e.plan.index(done.Name)]
		return rule.Kind == commanded && !rule.Event
	}))
}

func (e *effort) sendsCommand() bool {
	return e.plan.kindOf(e.found.SagaState) == commanded && !e.plan.awaitsEvent(e.found.SagaState)
}

func (e *effort) mayBeUndone(state store.SagaState) bool {
	return !state.Undoing && !e.plan.committed(state) && slices.ContainsFunc(state.Done, func(done store.DoneStep) bool {
		undo := e.plan[e.plan.index(done.Name)].Undo
		return undo == leased || undo == commanded
	})
}

// decided reports whether the instance was parked with a question, and an operator has then decided as given.
func (l lostRun) decided(question string, as func(store.SagaEntry) bool) bool {
	for i := 1; i < len(l.log); i++ {
		if asked := l.log[i-1].Reason; strings.HasPrefix(asked, l.reason+";") && strings.Contains(asked, question) && l.log[i].Who != "" && as(l.log[i]) {
			return true
		}
	}
	return false
}

// began returns the start of the lost run, if an answer has shown it and it is not the instance's own. Receivers know its commands by that.
func (l lostRun) began() string {
	for _, one := range l.log {
		if began, is := strings.CutPrefix(one.Reason, noteBegan); is {
			return began
		}
	}
	return ""
}

// holdStep returns what becomes of the current step in place of running it, or no event.
func (e *effort) holdStep() outcome {
	state, lost, questions := e.found.SagaState, e.lost, ""
	if lost.reason == "" {
		return outcome{}
	}
	if state.Undoing && lost.hasUndone(state.Step) {
		return outcome{what: succeeded}
	}
	if e.mayBeUndone(state) && !lost.isOver() && !lost.decided(askUndone, anyhow) {
		questions = askUndone
		if slices.ContainsFunc(state.Done, func(done store.DoneStep) bool { return e.plan[e.plan.index(done.Name)].Undo == commanded }) {
			questions += "; to find out, ask the command's receiver, and turn back too if the restore has lost its step there"
		}
	}
	isRetry := func(next store.SagaEntry) bool {
		return next.Event == string(retried) && next.Step == state.Step && next.Undoing == state.Undoing
	}
	switch {
	case !e.sendsCommand(), lost.isOver(), e.sendsAsLostRun():
	case lost.replays && !lost.decided(askAnswer, isRetry):
		questions += askAnswer
	case !lost.replays && questions == "" && !lost.decided(askReceiver, isRetry):
		questions = askReceiver
	}
	if questions == "" {
		return outcome{}
	}
	return outcome{what: condemned, err: errors.New(lost.reason + questions)}
}

// endHeld saves the result of holdStep. A command or an event counts as awaited in the same change, so that a parked instance takes it.
func (e *effort) endHeld(ctx context.Context, out outcome) (on bool) {
	if e.lost.replays && e.plan.kindOf(e.found.SagaState) == commanded {
		e.lost.held, e.lost.held.unsent = out, true
		return e.transact(ctx)
	}
	return e.end(ctx, out)
}

// holdTurn returns an outcome with an error if out would turn a restored instance back. Its lost run may have gone on, and
// others have seen the events even of a local step. One that is parked while it waits still takes its answer or its event.
func (e *effort) holdTurn(ctx context.Context, out outcome) outcome {
	if e.found.Undoing || out.what != refused && out.what != failed && out.what != overdue {
		return outcome{}
	}
	next, err := e.plan.advance(e.found.SagaState, out.what)
	if err != nil || !next.Undoing && !next.Status.Ended() {
		return outcome{}
	}
	lost, err := e.lostRun(ctx)
	if err != nil || lost.reason == "" || lost.isOver() || lost.told && out.what == overdue && e.plan.awaitsEvent(e.found.SagaState) {
		return outcome{err: err, delay: outageDelay}
	}
	if out.what == overdue {
		return outcome{what: condemned, err: errors.New(lost.reason + askReplay)}
	}
	return outcome{what: condemned, err: fmt.Errorf("%s%s, which has failed: %w", lost.reason, askLater, out.err)}
}

// errUndoneMeanwhile is that of an answer which shows that an instance has completed wrongly.
var errUndoneMeanwhile = fmt.Errorf("the run that a restore has lost has undone this step, and the instance has gone on: %w", errContradicts)

// isOfLostRun reports whether an answer is for the instance as it was before the restore. One that was started again has another time.
// An earlier instance with its key was kept for the retention, so it is older. The lost run began by lostUntil, however late it is repeated.
func (d *definition) isOfLostRun(current store.Saga, to address.Address, lostUntil time.Time) bool {
	own, latest := began(current), current.CreatedAt
	if originOf(current).Before(lostUntil) && lostUntil.Before(latest) {
		latest = lostUntil
	}
	return to.Began == own || headers.Timeless(to.Began) == headers.Timeless(own) &&
		to.BeganAt().Before(current.CreatedAt) && latest.Sub(to.BeganAt()) < d.retention
}

// meetLostRun returns what an answer of the lost run does to an instance that does not await it, if that is special. Such answers come
// before the instance has repeated the steps between them, or after it has taken another way.
func (r *Runner) meetLostRun(ctx context.Context, d *definition, current store.Saga, to address.Address, said outcome) (out outcome, err error) {
	at, now := d.plan.index(to.Step), d.plan.index(current.Step)
	turnedBack := current.Undoing || current.Status == store.SagaRolledBack
	switch {
	case at < 0:
	case to.Undo > 0 && said.what == succeeded && !turnedBack && (current.Status.Ended() || now >= at):
		if _, err := d.plan.advance(current.SagaState, turned); err != nil {
			return out, errUndoneMeanwhile
		}
		if own, err := r.hasSentOwn(ctx, current, to.Step, said); own || err != nil {
			return outcome{what: turned}, err
		}
		return outcome{what: turned, note: noteUndone + to.Step}, nil
	case !d.plan.hasPassed(current.SagaState, to):
		return out, comesEarly(current.ChangedAt)
	case to.Undo == 0 && said.what == succeeded && turnedBack && d.plan[at].Undo != "":
		log, err := r.store.SagaLog(ctx, current.ID, longestLog)
		if err == nil && !(lostRun{log: log}).covers(to.Step, said.note) && outcomeIn(log, to) != refused { // then it is late, and is compensated
			err = fmt.Errorf("%w: %w", letter.ErrAfterUndoing, ErrNotAwaited)
		}
		return out, err
	}
	return out, nil
}

// hasSentOwn reports whether an instance has sent the command of a step under another key than the lost run that has the answer said.
func (r *Runner) hasSentOwn(ctx context.Context, current store.Saga, step string, said outcome) (bool, error) {
	if said.note == "" {
		return false, nil
	}
	log, err := r.store.SagaLog(ctx, current.ID, longestLog)
	lost := lostRun{log: log}
	return lost.began() == "" && lost.hasSent(step), err
}

func (l lostRun) hasSent(step string) bool {
	return slices.ContainsFunc(l.log, func(one store.SagaEntry) bool { return one.Step == step && one.Event == string(sent) })
}

// covers reports whether a step that an answer shows as done is compensated: by the lost run, or by the instance under the same start.
// note is that of the answer, if it has another start than the instance.
func (l lostRun) covers(step, note string) bool {
	return l.hasUndone(step) || l.hasSent(step) && l.began() == strings.TrimPrefix(note, noteBegan)
}

func (l lostRun) hasUndone(step string) bool {
	return slices.ContainsFunc(l.log, func(one store.SagaEntry) bool { return one.Reason == noteUndone+step })
}

// comesEarly is the error of an answer that a service keeps until its instance has caught up. On a router it becomes a dead letter.
func comesEarly(since time.Time) error {
	return fmt.Errorf("%w\n%w", ErrNotAwaited, &handle.EarlyError{After: min(max(time.Since(since)/4, shortestWait), servicestate.LongestEarlyPause)})
}
