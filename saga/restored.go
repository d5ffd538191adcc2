package saga

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract/lenient"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/headers/carry"
	"github.com/oncebox/oncebox/internal/restore"
	reasons "github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// After a restore an instance repeats the steps that it made since the backup, and a lost one may be started again. The
// consumer of a leased step parks it then, given the instance's origin. A command is parked here. So is an instance that takes
// another way than its lost run may have taken, since it would never reach that run's effects.

// headerOrigin is kept with an instance whose cause is older than itself, such as a message that is replayed.
const headerOrigin = "oncebox_saga_origin"

// startLag is how much older than its instance a cause may be without that header, by the broker's clock.
const startLag = time.Minute

// headersOf returns the headers of an instance that is started in ctx.
func (d *definition) headersOf(ctx context.Context) map[string]string {
	kept := carry.Headers(ctx, false)
	if at := restore.Origin(ctx); !at.IsZero() {
		kept[headerOrigin] = at.UTC().Format(time.RFC3339Nano)
	}
	if d.lasting {
		kept[headers.SagaLasting] = "true"
	}
	return kept
}

// resume returns the context for the steps of an instance.
func resume(ctx context.Context, found store.Saga) context.Context {
	origin, kept := found.CreatedAt.Add(-startLag), maps.Clone(found.Headers)
	if at, err := time.Parse(time.RFC3339Nano, kept[headerOrigin]); err == nil {
		origin = at
	}
	delete(kept, headerOrigin)
	delete(kept, headers.SagaLasting)
	return restore.WithOrigin(carry.Resume(store.ForSaga(ctx, found.ID), kept), origin)
}

// past is what a runner knows of the history of one saga.
type past struct {
	cutoff  restore.Cutoff
	lenient lenient.Fact
	warned  atomic.Bool // that it is lenient
}

// hasLastingKeys reports whether the instance's provider keys, and the IDs of its local steps' messages, are those that it would have
// again after a restore. A lenient saga keeps those of release a31056e4, which differ between databases.
func (e *effort) hasLastingKeys(ctx context.Context) (bool, error) {
	if e.found.Headers[headers.SagaLasting] != "" {
		return true, nil
	}
	reading, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	past := e.pasts[e.name]
	is, err := past.lenient.Read(reading, e.store, e.name)
	if is && !e.lasting && !past.warned.Swap(true) {
		e.config.Logger.WarnContext(ctx, "saga keeps the provider keys of an earlier release", "saga", e.name,
			"risk", "an instance that starts again after a restore has new keys",
			"next", "set Definition.LastingKeys; if another database can have the same key, give each a namespace first")
	}
	return !is, err
}

// messagesOf names the messages of a local step by that step. The instance's version also counts failures, so it may differ
// after a restore.
//
// Invariant: a local step commits once for each direction and generation.
func messagesOf(found store.Saga) dedup.ClaimID {
	step := dedup.JoinParts("step", found.Step, strconv.FormatBool(found.Undoing), strconv.Itoa(found.Generation))
	return dedup.NamespacedID(found.ID, step)
}

// What an operator is asked to do.
const (
	askReceiver = "; ask the command's receiver: if it took effect, mark the step as done, also before you turn back; if not, retry it"
	askUndone   = "; an earlier step may have been compensated: if so, turn back; if not, retry"
	askLater    = "; a later step may have been done: undo it by hand and turn back, or finish this step"
)

// holdStep returns an outcome with an error if the step must wait for an operator after a restore.
func (e *effort) holdStep(ctx context.Context) (out outcome) {
	state := e.found.SagaState
	undoneOutside := func(done store.DoneStep) bool { return isOutside(e.plan[e.plan.index(done.Name)].Undo) }
	if !state.Undoing && !e.plan.committed(state) && slices.ContainsFunc(state.Done, undoneOutside) {
		out = e.hold(ctx, askUndone, func(store.SagaEntry) bool { return true })
	}
	if out.err == nil && e.plan.kindOf(state) == commanded && !e.plan.awaitsEvent(state) {
		out = e.hold(ctx, askReceiver, func(next store.SagaEntry) bool {
			return next.Event == string(retried) && next.Step == state.Step && next.Undoing == state.Undoing
		})
	}
	return out
}

// holdTurn returns an outcome with an error if out would turn a restored instance back before a step with an outside effect.
func (e *effort) holdTurn(ctx context.Context, out outcome) outcome {
	if e.found.Undoing || out.what != refused && out.what != failed && out.what != overdue {
		return outcome{}
	}
	next, err := e.plan.advance(e.found.SagaState, out.what)
	hasEffect := func(step rule) bool { return isOutside(step.Kind) && !step.Harmless && !step.Event }
	if err != nil || !next.Undoing && !next.Status.Ended() || !slices.ContainsFunc(e.plan[e.plan.index(e.found.Step)+1:], hasEffect) {
		return outcome{}
	}
	held := e.hold(ctx, askLater, func(store.SagaEntry) bool { return false })
	if held.what == condemned && out.err != nil {
		held.err = fmt.Errorf("%w, which has failed: %w", held.err, out.err)
	}
	return held
}

func isOutside(of kind) bool { return of == leased || of == commanded }

// hold parks a distrusted instance with a question, unless it was parked so before and the next entry of its log answers that.
func (e *effort) hold(ctx context.Context, question string, answers func(next store.SagaEntry) bool) outcome {
	until, err := e.distrustedUntil(ctx)
	if err != nil || !restore.Origin(ctx).Before(until) {
		return outcome{err: err, delay: outageDelay}
	}
	log, err := e.store.SagaLog(ctx, e.found.ID, longestLog)
	if err != nil {
		return outcome{err: err, delay: outageDelay}
	}
	reason := reasons.Restored(until) + question
	for i := 1; i < len(log); i++ {
		if log[i-1].Reason == reason && answers(log[i]) {
			return outcome{}
		}
	}
	return outcome{what: condemned, err: errors.New(reason)}
}

// distrustedUntil returns the time up to which the saga's instances are distrusted, or zero.
func (e *effort) distrustedUntil(ctx context.Context) (time.Time, error) {
	if e.roles.distrusting == nil {
		return time.Time{}, nil
	}
	return e.pasts[e.name].cutoff.Read(ctx, func(ctx context.Context) (time.Time, error) {
		return e.roles.distrusting.Distrusted(ctx, store.Consumer{Name: e.name, Retention: e.retention})
	})
}
