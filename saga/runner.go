package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/idle"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Runner executes saga instances. Any number of processes can run one concurrently.
type Runner struct {
	// Operator uses the runner's definitions, and needs no stored rules.
	Operator
	forService
	store   Store
	roles   *roles.Store
	known   versions
	newest  map[string]int // version, by saga
	config  RunnerConfig
	voice   voice
	pasts   map[string]*past // by saga
	sources map[handle.Source]*definition

	restores servicestate.RestoreWatch
}

// forService is an alias, so that embedding it adds no exported field.
type forService = handle.Runner

// Runnable is a *[Saga] with any data type.
type Runnable interface{ runnable() *definition }

func (d *definition) runnable() *definition { return d }

// NewRunner returns a runner for sagas. The error names every invalid field of config. If several versions of a saga
// are given, each instance runs under its own.
func NewRunner(st Store, config RunnerConfig, sagas ...Runnable) (*Runner, error) {
	if st == nil || len(sagas) == 0 {
		return nil, errors.New("new saga runner: store or sagas: missing")
	}
	known, err := versionsOf(sagas)
	if err != nil {
		return nil, fmt.Errorf("new saga runner: %w", err)
	}
	found := roles.Of(st)
	if config.Concurrency == 0 && found.Limited != nil && found.Limited.MaxUnits() > 0 { // more workers would only wait for each other
		config.Concurrency = min(defaultConcurrency, found.Limited.MaxUnits())
	}
	config = config.withDefaults()
	if err := config.validate(known); err != nil {
		return nil, fmt.Errorf("new saga runner: %w", err)
	}
	r := &Runner{store: st, roles: found, known: known, config: config, pasts: make(map[string]*past), newest: make(map[string]int)}
	if r.sources, err = sourcesOf(known); err != nil {
		return nil, fmt.Errorf("new saga runner: %w", err)
	}
	*handle.LinksOf(r) = handle.Links{Deliver: r.deliver, Lateness: r.lateness, OrderingKey: r.orderingKey, Deadlines: known.deadlines()}
	for name, all := range known {
		r.pasts[name], r.newest[name] = new(past), all.newest().version
	}
	r.Operator = Operator{sagas: st, timers: found.SagaTimers, keys: found.Bounds().Encryption, told: r.tell, by: func(_ context.Context, current store.Saga) (*definition, error) {
		return known.of(current)
	}}
	return r, nil
}

const (
	// minPoll is the shortest polling interval.
	minPoll = 5 * time.Millisecond
	// takenAhead is the number of instances that a runner may prefetch per worker.
	takenAhead = 2
)

// atHand is an instance that was taken, and waits for a worker.
type atHand struct {
	store.TakenSaga
	since time.Time // before it was taken
}

// Run executes instances until ctx ends. It then finishes the steps in progress, releases the remaining instances and
// returns nil. Store failures are logged and retried. It logs a warning if the store is no [store.Watched], as behind
// a wrapper that hides the role: instances whose version no runner has are not logged then.
func (r *Runner) Run(ctx context.Context) error {
	taken := make(chan atHand, r.config.Concurrency*takenAhead)
	polled := make(chan struct{}, 1)
	var takers, workers errgroup.Group
	takers.Go(func() error { return r.take(ctx, taken, polled) })
	takers.Go(func() error { return r.workAlone(ctx) })
	takers.Go(func() error { return r.storeRules(ctx) })
	takers.Go(func() error { _, _ = r.restores.Read(ctx, r.roles); return nil }) // for answers; each step tries again
	takers.Go(func() error { return r.lookForNewer(ctx, polled) })
	for range r.config.Concurrency {
		workers.Go(func() error {
			for one := range taken {
				r.work(ctx, one)
			}
			return nil
		})
	}
	_ = takers.Wait() // none fails
	close(taken)
	return workers.Wait()
}

// take leases due instances in batches. It takes no more than fit in the channel, since their leases run while they
// wait. It signals polled in each round.
func (r *Runner) take(ctx context.Context, to chan<- atHand, polled chan<- struct{}) error {
	rung, stop := r.store.SagasDue()
	defer stop()
	for pause := minPoll; ctx.Err() == nil; {
		if len(to) > cap(to)/2 {
			deadline.Sleep(ctx, minPoll)
			continue
		}
		select {
		case polled <- struct{}{}:
		default:
		}
		var last round
		for name := range r.known {
			last.add(r.ask(ctx, name, false, cap(to)-len(to), func(one atHand) { to <- one }))
		}
		if last.found {
			pause = minPoll
			continue
		}
		r.rest(ctx, last, false, pause, rung)
		pause = min(pause*2, r.config.PollMax)
	}
	return nil
}

// workAlone runs instances that are suspected of crashing processes one at a time, so that another crash identifies
// the culprit.
func (r *Runner) workAlone(ctx context.Context) error {
	for ctx.Err() == nil {
		var last round
		for name := range r.known {
			last.add(r.ask(ctx, name, true, 1, func(one atHand) { r.work(ctx, one) }))
		}
		if !last.found {
			r.rest(ctx, last, true, r.config.PollMax, nil)
		}
	}
	return nil
}

// round is what came of asking for each saga once.
type round struct{ found, failed bool }

func (r *round) add(taken int, err error) { *r = round{r.found || taken > 0, r.failed || err != nil} }

// rest waits for pause. Once that has grown to PollMax, it leaves the polls to the store until an instance may be due.
// After a failure it does not, so that the recovery is logged.
func (r *Runner) rest(ctx context.Context, last round, suspect bool, pause time.Duration, rung <-chan struct{}) {
	wait := idle.WaitOf(r.roles.IdleSagas)
	if wait == nil || last.failed || pause < r.config.PollMax || !wait(ctx, r.newest, suspect, pause, rung) {
		deadline.SleepOr(ctx, pause, rung)
	}
}

// ask takes instances of a saga, and hands them to each.
func (r *Runner) ask(ctx context.Context, name string, suspect bool, limit int, each func(atHand)) (int, error) {
	since := time.Now()
	// A cancelled call could still lease instances, which would then wait for the lease to expire.
	taking, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	taken, err := r.store.TakeSagas(taking, store.SagaWanted{
		Name: name, Definition: r.newest[name], Suspect: suspect, Limit: max(1, min(limit, 1000)), Lease: r.config.Lease,
	})
	r.logTaken(ctx, err)
	for _, one := range taken {
		each(atHand{one, since})
	}
	return len(taken), err
}
