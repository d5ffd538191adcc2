package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// breaker blocks a consumer's messages while its database is unavailable. One message probes the database
// about once a second, and the others resume when it responds.
type breaker struct {
	mu     sync.Mutex // guards the rest
	growth *backoff.ExponentialBackOff
	until  time.Time     // time of the next probe; zero when there is no outage
	over   chan struct{} // closed at the end of the wait
	ends   int           // how often the database has answered
}

func newBreaker() *breaker {
	growth := backoff.NewExponentialBackOff()
	growth.InitialInterval, growth.MaxInterval = 100*time.Millisecond, time.Second
	return &breaker{growth: growth}
}

// lengthen starts or prolongs the wait. Failures of messages that were under way when it
// began do not.
func (b *breaker) lengthen() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.until.IsZero() {
		b.over = make(chan struct{})
	}
	if now := time.Now(); !now.Before(b.until) {
		b.until = now.Add(b.growth.NextBackOff())
	}
}

// end is called when the database has answered.
func (b *breaker) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ends++; !b.until.IsZero() {
		close(b.over)
		b.until = time.Time{}
		b.growth.Reset()
	}
}

func (b *breaker) answers() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ends
}

// pending reports whether the database is still considered unavailable.
func (b *breaker) pending() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.until.IsZero()
}

// wait blocks until the database responds, it is the caller's turn to probe, or ctx is done.
func (b *breaker) wait(ctx context.Context) error {
	for {
		left, over := b.turn()
		if left <= 0 {
			return ctx.Err()
		}
		timer := time.NewTimer(left)
		select {
		case <-timer.C:
		case <-over:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// turn returns the time until the next probe. If it is not positive, the caller has taken this turn.
func (b *breaker) turn() (left time.Duration, over <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.until.IsZero() {
		return 0, nil
	}
	if left = time.Until(b.until); left <= 0 {
		b.until = time.Now().Add(b.growth.NextBackOff())
	}
	return left, b.over
}

// left is how long the wait goes on; not positive when there is none.
func (b *breaker) left() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Until(b.until)
}

// ask calls claim with a timeout, and updates the breaker from the result.
func (c *Core) ask(ctx context.Context, claim func(ctx context.Context) error) error {
	bounded, cancel := context.WithCancel(c.beginDeadline.Within(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	err := claim(bounded)
	switch {
	case err == nil:
		c.breaker.end()
	case errors.Is(err, unavailable.ErrFull): // the breaker would hold up duplicates, which it answers
		c.breaker.end()
		c.LogFault(ctx, slog.LevelWarn, "store is full: only duplicates are answered, and no attempt is counted", "next", "give the server more memory")
		return err
	case errors.Is(err, store.ErrUnavailable) && !errors.Is(err, context.Canceled):
		err = c.advise(bounded, err)
		c.breaker.lengthen()
	}
	c.noteStore(ctx, err)
	return err
}

// busyWait paces the polling of a claim that is in flight.
type busyWait struct {
	hold   time.Duration
	end    time.Time
	growth *backoff.ExponentialBackOff // nil until it is needed
}

// again waits until the next poll. It reports false when the hold is over or ctx ended.
func (b *busyWait) again(ctx context.Context) bool {
	if b.growth == nil {
		b.end = time.Now().Add(b.hold)
		b.growth = backoff.NewExponentialBackOff()
		b.growth.InitialInterval, b.growth.MaxInterval = 10*time.Millisecond, 500*time.Millisecond
	}
	left := time.Until(b.end)
	if left <= 0 {
		return false
	}
	return deadline.Sleep(ctx, min(left, b.growth.NextBackOff()))
}

// awaitClaim waits before the next poll of a claim that is in flight.
func (c *Core) awaitClaim(ctx context.Context, d *delivery, busy *busyWait) (again bool) {
	c.enter(ctx, d, waiting)
	defer c.leave(d, nil)
	return busy.again(ctx)
}

// briefHold replaces the default BusyHold where a busy message can wait without its worker. After one that was in vain, none is
// made for a while, since a dead machine may hold many claims.
const briefHold, noHoldFor = time.Second, 30 * time.Second

// awaitOther is awaitClaim for a delivery, whose worker may have other keys to serve.
func (c *Core) awaitOther(ctx context.Context, d *delivery) (again bool) {
	if d.deferral == nil && d.lanes() == nil || c.config.BusyHold != DefaultBusyHold {
		return c.awaitClaim(ctx, d, &d.busy)
	}
	if d.busy.hold = briefHold; !c.noHold.lasts() && c.awaitClaim(ctx, d, &d.busy) {
		return true
	}
	c.noHold.begin(noHoldFor, noHoldFor, false)
	return false
}

// wouldBlockOthers reports whether waiting for the database would hold up workers that other consumers need.
func (c *Core) wouldBlockOthers(d *delivery) bool {
	return c.sharesWorkers(d) && c.breaker.left() > 0
}

// Workers stands for those of a subscription whose nacks delay no other message. It notes which consumers they serve. The zero
// value is ready.
type Workers struct {
	first   atomic.Pointer[Core]
	several atomic.Bool
}

// sharesWorkers notes that the consumer has a delivery, and reports whether other consumers would wait with it.
func (c *Core) sharesWorkers(d *delivery) bool {
	if d.from == nil || d.message.Workers == nil {
		return false
	}
	workers := d.message.Workers
	if !workers.first.CompareAndSwap(nil, c) && workers.first.Load() != c {
		workers.several.Store(true)
	}
	return workers.several.Load()
}

// worthRetrying reports whether a failed attempt may be repeated in the same delivery. One that has used up its time
// may not, nor one that asks for a wait.
func worthRetrying(class dedup.Class, err error) bool {
	return class == dedup.ClassInfrastructure && !errors.Is(err, errHandlerTimeout) && !errors.Is(err, errDeadline) && dedup.DelayOf(err) <= 0 && !isWaiting(err)
}

// retries paces fresh runs after a failure of the database.
type retries struct {
	left   int
	growth *backoff.ExponentialBackOff // nil until it is needed
}

// again waits before the next run. It reports false when none is left or ctx ended.
func (r *retries) again(ctx context.Context) bool {
	if r.left <= 0 {
		return false
	}
	r.left--
	if r.growth == nil {
		r.growth = backoff.NewExponentialBackOff()
		r.growth.InitialInterval, r.growth.MaxInterval = 20*time.Millisecond, time.Second
	}
	return deadline.Sleep(ctx, r.growth.NextBackOff())
}

// conflicts paces fresh runs after [store.ErrConflict].
type conflicts struct {
	within time.Duration
	end    time.Time
	pauses conflict.Pauses
}

// haveLasted reports whether err is a conflict, and the time for those is over.
func (c *conflicts) haveLasted(err error) bool {
	return !c.end.IsZero() && time.Now().After(c.end) && errors.Is(err, store.ErrConflict)
}

// again waits before the next run. It reports false for another error, and when ctx has ended.
func (c *conflicts) again(ctx context.Context, err error) bool {
	if !errors.Is(err, store.ErrConflict) {
		return false
	}
	if c.end.IsZero() {
		c.end = time.Now().Add(c.within)
	}
	return c.pauses.Wait(ctx)
}

// paceOf returns the redelivery delay for an outcome.
func (c *Core) paceOf(event Event, err error) pace {
	if asked := dedup.DelayOf(err); asked > 0 {
		return pace{first: asked}
	}
	failures := event.Attempts
	paused := errors.Is(err, store.ErrUnavailable) && !errors.Is(err, unavailable.ErrFull)
	if event.Class == dedup.ClassInfrastructure && !paused {
		failures = c.outage.failures(cmp.Or(c.config.NackDelay, defaults.NackDelay))
	}
	return growing(c.config.NackDelay, failures)
}

// pace is a redelivery delay.
type pace struct {
	// first is the delay after the first failure; zero leaves it to the subscriber, negative is none.
	first time.Duration
	// doublings is how often it has doubled since.
	doublings int
	// spared is the jitter: the fraction subtracted to spread out messages that failed together.
	spared float64
}

// maxSpared spreads out a burst but keeps each delay longer than the previous one.
const maxSpared = 0.25

// growing returns the delay after the given number of failures.
func growing(first time.Duration, failures int) pace {
	if failures <= 1 {
		return pace{first: first}
	}
	return pace{first, failures - 1, rand.Float64() * maxSpared}
}

// delay doubles up to MaxNackHold, or what the first delay is if that is longer.
func (p pace) delay(fallback time.Duration) time.Duration {
	delay := max(cmp.Or(p.first, fallback), 0)
	most := max(delay, MaxNackHold)
	for doubled := 0; doubled < p.doublings && delay > 0 && delay < most; doubled++ {
		delay = min(2*delay, most)
	}
	return delay - time.Duration(p.spared*float64(delay))
}

// Delay holds the redelivery delay that the engine asks for with a nack. The zero value is ready, and safe for concurrent use.
type Delay struct{ asked atomic.Pointer[pace] }

// Or returns the delay that was asked for last. fallback is the subscriber's own, which stands in for one that is not configured.
func (d *Delay) Or(fallback time.Duration) time.Duration {
	if asked := d.asked.Load(); asked != nil {
		return asked.delay(fallback)
	}
	return fallback
}

// Skip asks for a redelivery without delay.
func (d *Delay) Skip() { d.asked.Store(&pace{first: -1}) }

// delayRedelivery delays redelivery: in the broker if possible, otherwise by blocking for at most [MaxNackHold] or
// until ctx is done. When it blocks, the delay defaults to [defaults.NackDelay].
func delayRedelivery(ctx context.Context, from *Arrival, asked pace) {
	if from != nil && from.Delay != nil {
		from.Delay.asked.Store(&asked)
		return
	}
	deadline.Sleep(ctx, min(asked.delay(defaults.NackDelay), MaxNackHold)) // a shutdown nacks at once
}

// notLetIn reports whether a handler timed out while connecting to a server.
func (c *Core) notLetIn(err error) bool {
	if fault := unavailable.ConnectionFault(err); fault != nil {
		return fault.Op == "dial"
	}
	own := errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, store.ErrConflict)
	return !own && c.store.Classify(err) == dedup.ClassInfrastructure
}

// outage records since when handlers have had only infrastructure failures. It lets redeliveries back off
// although no attempt is counted.
type outage struct{ since atomic.Pointer[time.Time] }

// failures is how many a message would have had since the outage began, with delays that double.
func (o *outage) failures(first time.Duration) int {
	now := time.Now()
	if o.since.CompareAndSwap(nil, &now) {
		return 1
	}
	began, failures := o.since.Load(), 1
	if began == nil {
		return 1
	}
	for delay := first; delay > 0 && delay < MaxNackHold && now.Sub(*began) >= delay; delay *= 2 {
		failures++
	}
	return failures
}

// over is called when a handler has succeeded.
func (o *outage) over() {
	if o.since.Load() != nil {
		o.since.Store(nil)
	}
}
