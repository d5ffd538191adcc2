package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// Store is the store that a job needs. Packages store/postgres and store/memory implement it.
type Store interface {
	consumer.LeasedStore
	store.Watched
	store.RecordLister
}

// Job runs a function once per scheduled time.
type Job struct {
	store    Store
	roles    *roles.Store
	config   Config
	schedule schedule
	runs     *engine.Leased
	// writes has the claims of a transactional job, and is nil for any other.
	writes *consumer.Consumer
	pace   pace
	// restores holds all runs while a restore is open.
	restores servicestate.RestoreWatch
	// wall is this machine's clock. It is used only in reports.
	wall func() time.Time
}

// pace holds the polling intervals.
type pace struct {
	// clock is the longest sleep: the database's clock may be changed, and another process may die.
	clock time.Duration
	// report is the interval between status reports.
	report time.Duration
}

// unreported disables the underlying consumer's reports, because the job sends fuller ones. The other roles
// that it hides are about messages, and a job gets none.
type unreported struct {
	consumer.LeasedStore
	roles.Carrier
}

// New returns a job that stores its runs in st. The error lists every invalid field of config.
func New(st Store, config Config) (*Job, error) {
	if st == nil {
		return nil, errors.New("new job: store: missing")
	}
	var wrong error
	if config.Transactional && config.Recovery != "" {
		wrong = errors.New("Recovery: a run that is one transaction needs none")
	}
	config = config.withDefaults()
	times, err := newSchedule(config)
	if err = errors.Join(err, wrong, config.validate()); err != nil {
		return nil, fmt.Errorf("new job: %w", err)
	}
	found := roles.Of(st)
	view := unreported{LeasedStore: st}
	view.Carrier = roles.Carry(found.Narrow(view))
	runs, err := consumer.NewLeased(view, config.leased())
	if err != nil {
		return nil, fmt.Errorf("new job: %w", err)
	}
	var writes *consumer.Consumer
	if config.Transactional {
		if writes, err = consumer.New(view, config.transactional(found.Bounds())); err != nil {
			return nil, fmt.Errorf("new job: Transactional: %w", err)
		}
	}
	do := config.Do
	config.Do = func(ctx context.Context, at time.Time) error { return unavailable.Mark(do(ctx, at)) }
	return &Job{
		store: st, roles: found, config: config, schedule: times, runs: engine.LeasedOf(runs), writes: writes,
		pace: pace{clock: 10 * time.Second, report: time.Minute}, wall: time.Now,
	}, nil
}

// Run runs the job on its schedule until ctx is done, and retries while the database is unavailable. It
// then waits for any active run to return, canceling it after [Config].ShutdownGrace, and returns nil.
func (j *Job) Run(ctx context.Context) error {
	w := newWatch(j)
	for ctx.Err() == nil {
		pause, err := w.look(ctx)
		if ctx.Err() != nil {
			break
		}
		w.outage.Log(ctx, j.config.Logger, err, "job can't look at its times: none begins until it can, and then it catches up",
			"job can look at its times again", "job", j.config.Name)
		if err != nil {
			pause = min(time.Second, j.pace.clock)
		}
		deadline.SleepOr(ctx, pause, w.news)
	}
	w.close(ctx)
	return nil
}

// timeOf is the time that a run is for.
func timeOf(run *store.HeldRecord) (time.Time, error) { return time.Parse(time.RFC3339, run.Scope) }
