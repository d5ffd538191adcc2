package saga

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/carry"
	reasons "github.com/oncebox/oncebox/internal/parked"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/store"
)

// After a restore an instance repeats the steps that it made since the backup, and a lost one may be started again. The
// consumer of a leased step parks it then, given the instance's origin. A command is parked here.

// headerOrigin is kept with an instance whose cause is older than itself, such as a message that is replayed.
const headerOrigin = "oncebox_saga_origin"

// startLag is how much older than its instance a cause may be without that header, by the broker's clock.
const startLag = time.Minute

// headersOf returns the headers of an instance that is started in ctx.
func headersOf(ctx context.Context) map[string]string {
	kept := carry.Headers(ctx, false)
	if at := restore.Origin(ctx); !at.IsZero() {
		kept[headerOrigin] = at.UTC().Format(time.RFC3339Nano)
	}
	return kept
}

// resume returns the context for the steps of an instance.
func resume(ctx context.Context, found store.Saga) context.Context {
	origin, kept := found.CreatedAt.Add(-startLag), found.Headers
	if text, has := kept[headerOrigin]; has {
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
			origin = at
		}
		kept = maps.Clone(kept)
		delete(kept, headerOrigin)
	}
	return restore.WithOrigin(carry.Resume(store.ForSaga(ctx, found.ID), kept), origin)
}

// messagesOf names the messages of a local step by that step. The instance's version also counts failures, so it may differ
// after a restore.
//
// Invariant: a local step commits once for each direction and generation.
func messagesOf(found store.Saga) dedup.ClaimID {
	step := dedup.JoinParts("step", found.Step, strconv.FormatBool(found.Undoing), strconv.Itoa(found.Generation))
	return dedup.NamespacedID(found.ID, step)
}

// holdCommand returns an outcome with an error if the step's command may have been sent in what a restore has lost, and no
// operator has retried the step since.
func (e *effort) holdCommand(ctx context.Context) outcome {
	until, err := e.distrustedUntil(ctx)
	if err != nil || !restore.Origin(ctx).Before(until) {
		return outcome{err: err, delay: outageDelay}
	}
	log, err := e.store.SagaLog(ctx, e.found.ID, longestLog)
	if err != nil {
		return outcome{err: err, delay: outageDelay}
	}
	reason := reasons.Restored(until)
	for i := 1; i < len(log); i++ {
		ours := log[i].Step == e.found.Step && log[i].Undoing == e.found.Undoing
		if ours && log[i].Event == string(retried) && strings.HasPrefix(log[i-1].Reason, reason) {
			return outcome{}
		}
	}
	return outcome{what: condemned, err: errors.New(reason + "; ask the command's receiver, then mark the step as done or retry it")}
}

// distrustedUntil returns the time up to which the saga's instances are distrusted, or zero.
func (e *effort) distrustedUntil(ctx context.Context) (time.Time, error) {
	if e.roles.distrusting == nil {
		return time.Time{}, nil
	}
	return e.cutoffs[e.name].Read(ctx, func(ctx context.Context) (time.Time, error) {
		return e.roles.distrusting.Distrusted(ctx, store.Consumer{Name: e.name, Retention: e.retention})
	})
}
