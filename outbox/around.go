package outbox

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/metered"
)

// drainEvery is how often a relay that is about to stop looks for unpublished messages.
const drainEvery = 50 * time.Millisecond

// RunAround runs the relay and work, such as a router's Run, and stops the relay last, so that the messages of the
// last handlers are published too:
//
//	err := relay.RunAround(ctx, router.Run)
//
// work must return when its context ends, which it does with ctx or when the relay fails. The relay then goes on
// until the messages that were committed by then are published or parked, for at most RelayConfig.ShutdownGrace.
// Any others, and delayed ones, wait for the next relay. It does not wait on a store that is no [store.Operator], as
// behind a wrapper that hides the role, and logs a warning then. The error is the first of work and [Relay.Run].
//
// If work returns before a deadline of ctx, as in a call on AWS Lambda, the relay stops in time for that deadline.
//
// On DynamoDB, the relay does not start beside short work. It publishes afterwards, and takes only the buckets that have
// messages. Work is short if it returns within RelayConfig.PollMax, and within half the time to the deadline or,
// without one, within 250 ms of its first message.
func (r *Relay) RunAround(ctx context.Context, work func(context.Context) error) error {
	return r.runAround(ctx, 0, work)
}

// forService is an alias, so that embedding it adds no exported field.
type forService = metered.Handle

// runAround is a [metered.Around].
func (r *Relay) runAround(ctx context.Context, kind metered.Work, work func(context.Context) error) error {
	if r.roles.Operator == nil {
		r.warnOfNoDrain(ctx)
	} else if kind.IsCall() {
		return r.runAfter(ctx, kind, work)
	}
	relaying, stop := context.WithCancel(context.WithoutCancel(ctx)) // the relay outlives ctx
	defer stop()
	by, worked := &curfew{inCall: kind.IsCall()}, make(chan struct{})
	var rung <-chan struct{}
	var works int64
	if r.metered != nil {
		appended, deafen := r.store.Appended()
		defer deafen()
		rung, works = appended, r.metered.Works()
	}
	all, working := errgroup.WithContext(ctx)
	all.Go(func() error {
		defer close(worked)
		defer by.set(ctx)
		return work(working)
	})
	if kind != metered.Lasting && r.isShort(ctx, worked, rung) {
		// Work that has not used the store is a call that is there to publish.
		err := r.visit(relaying, by, r.metered.Works() == works)
		return cmp.Or(all.Wait(), err)
	}
	all.Go(func() error {
		defer stop()
		return r.run(relaying, by)
	})
	<-worked
	r.drain(relaying, by)
	stop()
	return all.Wait()
}

// shortWork is how long a message waits for work without a deadline to return.
const shortWork = 250 * time.Millisecond

// isShort waits until the relay must start, and reports whether the work has returned by then.
func (r *Relay) isShort(ctx context.Context, worked, rung <-chan struct{}) bool {
	if r.metered == nil {
		return false
	}
	longest := r.config.PollMax
	if at, has := ctx.Deadline(); has {
		rung, longest = nil, min(longest, time.Until(at)/2)
	}
	latest := time.After(longest)
	for soon := (<-chan time.Time)(nil); ; {
		select {
		case <-worked:
			return true
		case <-rung:
			rung, soon = nil, time.After(shortWork)
		case <-soon:
			return false
		case <-latest:
			return false
		}
	}
}

// drain waits until no message from before its call is unpublished. Later ones are those of other processes.
func (r *Relay) drain(ctx context.Context, by *curfew) {
	if r.roles.Operator == nil {
		return
	}
	began, left, ends := time.Now(), metered.All, new(metered.Ends)
	ctx, cancel := context.WithTimeout(ctx, by.limit(waiting, r.config.ShutdownGrace))
	defer cancel()
	isDrained := func() bool {
		if r.metered != nil {
			left, _ = r.metered.Unpublished(ctx, left, ends) // the relay logs an outage
			return left == 0
		}
		since := time.Since(began)
		state, err := r.roles.Operator.State(ctx)
		return err == nil && state.Oldest() <= since
	}
	for !isDrained() {
		if !deadline.Sleep(ctx, drainEvery) {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				r.warnOfRest(ctx)
			}
			return
		}
	}
}

func (r *Relay) warnOfRest(ctx context.Context) {
	r.config.Logger.WarnContext(ctx, "outbox: the relay stops before all is published; the rest waits for the next relay",
		"shutdown_grace", r.config.ShutdownGrace.String())
}

// curfew is a deadline at which the process may be killed. A relay that has not left by then keeps its buckets from others.
type curfew struct {
	inCall bool // the relay runs in a call of a function

	mu   sync.Mutex // guards the rest
	at   time.Time  // zero if there is none
	step time.Duration
}

// The phases of a relay's stop. Each ends so many steps before the curfew.
const (
	waiting   = 3
	finishing = 2
	leaving   = 1

	longestStep = 500 * time.Millisecond
)

// set is called when the work has returned. A deadline that has passed was only the way to stop that.
func (c *curfew) set(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at, has := ctx.Deadline(); has && time.Until(at) > 0 {
		c.at, c.step = at, min(time.Until(at)/(2*waiting), longestStep)
	}
}

// limit returns how long a phase may take from now.
func (c *curfew) limit(phase int, usual time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at.IsZero() {
		return usual
	}
	return min(usual, time.Until(c.at)-time.Duration(phase)*c.step)
}
