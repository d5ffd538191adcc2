package saga

import (
	"context"
	"errors"
	"sync"

	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store"
)

// voice tracks what a runner has logged, to avoid repeats.
type voice struct {
	store    logs.Outage // no instance can be taken
	rules    logs.Outage // rules can't be stored
	steps    sync.Map    // *logs.Outage of what a step needs, by stepOf
	panic    logs.Tally  // in its hook
	keyless  logs.Tally  // instances that can't be decrypted
	unneeded logs.Tally  // events that their instance does not wait for
	left     sync.Map    // versions without a runner, by saga name
}

// stepOf is a step in one direction.
type stepOf struct {
	saga, step string
	undoing    bool
}

func (v *voice) outageOf(found store.Saga) *logs.Outage {
	of := stepOf{found.Name, found.Step, found.Undoing}
	one, known := v.steps.Load(of)
	if !known {
		one, _ = v.steps.LoadOrStore(of, new(logs.Outage))
	}
	return one.(*logs.Outage)
}

// logTaken logs when taking instances starts to fail, and when it recovers.
func (r *Runner) logTaken(ctx context.Context, err error) {
	if ctx.Err() == nil {
		r.voice.store.Log(ctx, r.config.Logger, err, "sagas wait: the store can't be used", "sagas go on: the store can be used again")
	}
}

// logWaits logs that a step's dependency is unavailable. logGoesOn logs the recovery.
func (r *Runner) logWaits(ctx context.Context, found store.Saga, err error) {
	if err == nil || ctx.Err() != nil || errors.Is(err, store.ErrUnavailable) { // logTaken logs these
		return
	}
	if r.voice.outageOf(found).Failed() {
		r.config.Logger.WarnContext(ctx, "sagas wait: a step can't be done, and no attempt is counted",
			"saga", found.Name, "step", found.Step, "undoing", found.Undoing, "error", err)
	}
}

func (r *Runner) logGoesOn(ctx context.Context, was store.Saga) {
	if took, ends := r.voice.outageOf(was).Worked(); ends {
		r.config.Logger.InfoContext(ctx, "sagas go on: the step can be done again",
			"saga", was.Name, "step", was.Step, "undoing", was.Undoing, "after", took)
	}
}

// logParked reports an instance that needs an operator, with the command that shows it. The reason is
// not logged: it may hold data.
func (r *Runner) logParked(ctx context.Context, was, now store.Saga) {
	if !now.Status.Parked() || now.Status == was.Status {
		return
	}
	facts := []any{"saga", now.Name, "instance", now.ID.String(), "status", now.Status, "step", now.Step}
	facts = append(facts, r.roles.Next("saga", "show", now.ID.String())...)
	r.config.Logger.WarnContext(ctx, "saga is parked: an operator has to decide", facts...)
}

// logLeft logs once that no runner has a version. logTakenUp logs the recovery.
func (r *Runner) logLeft(ctx context.Context, first store.Saga, all store.ConsumerState) {
	if before, told := r.voice.left.Swap(first.Name, first.Definition); told && before == first.Definition {
		return
	}
	facts := []any{"saga", first.Name, "version", first.Definition, "known", r.known[first.Name].newest().version,
		"waiting", all.Due, "since", all.DueAt}
	facts = append(facts, r.roles.Next("saga", "list", "--live", first.Name)...)
	r.config.Logger.WarnContext(ctx, "sagas wait: no runner takes them, and this one does not know their version; start a process that has it", facts...)
}

// logUnwatched logs that the store lacks the role that logLeft depends on.
func (r *Runner) logUnwatched(ctx context.Context) {
	r.config.Logger.WarnContext(ctx, "sagas: store lacks a role, and what it promises is off", "missing", "store.Watched",
		"risk", "instances whose version no runner has wait without a warning",
		"next", "a wrapper must pass this role on: embed the store's own type, such as *postgres.Store, instead of an interface")
}

func (r *Runner) logTakenUp(ctx context.Context, name string) {
	if version, told := r.voice.left.LoadAndDelete(name); told {
		r.config.Logger.InfoContext(ctx, "sagas go on: a runner takes their version again", "saga", name, "version", version)
	}
}
