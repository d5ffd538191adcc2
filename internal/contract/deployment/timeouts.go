package deployment

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// The timeout of a saga waits until the consumer that could bring its answer has finished its topic up to the deadline.

const (
	// lookGap is the least time between two looks for timeouts. lookPatience is how long a runner's worker waits for one.
	lookGap, lookPatience = 250 * time.Millisecond, time.Second
	// blindAfter is how long looks may fail from the start, as for want of a right, before the clock decides.
	blindAfter = time.Minute
	// tellAfter is how long a timeout is held before operators are told, and how often they are.
	tellAfter = 5 * time.Second
	// onTheWay is how long a message that a queue no longer counts may take to reach this process.
	onTheWay = 100 * time.Millisecond
	// mostCatchUp bounds the time that a consumer gets for the backlog of its downtime, on a broker that does not tell.
	mostCatchUp = time.Minute
	// mostHeld bounds the instances that are counted for a consumer.
	mostHeld = 10_000
)

// sighting is the result of the latest look at a consumer.
type sighting struct {
	// fact is that of the latest look that has worked. askedAt is when the latest of all began, and fresh when one for a timeout did.
	fact           servicestate.Standing
	askedAt, fresh time.Time
	// failing is since when looks fail, or zero.
	failing time.Time
}

// sight notes the result of a look, which has failed unless facts has the consumer.
func (c *Consumer) sight(facts servicestate.Standings, asked time.Time, why occasion) {
	now := c.sighting()
	fact, worked := facts[c.Name]
	switch now.askedAt = asked; {
	case worked && why == forTimeout:
		now.fact, now.failing, now.fresh = fact, time.Time{}, asked
	case worked:
		now.fact, now.failing, now.fresh = fact, time.Time{}, time.Time{}
	case now.failing.IsZero():
		now.failing = asked
	}
	c.sighted.Store(&now)
}

func (c *Consumer) sighting() sighting {
	if last := c.sighted.Load(); last != nil {
		return *last
	}
	return sighting{}
}

// IsBehind reports whether a consumer is paused, or was far behind at the last look. It needs no I/O.
func (c *Consumer) IsBehind() bool {
	lag, _ := c.sighting().fact.Behind()
	return c.Gate.IsClosed() || lag > 2*servicestate.BusyEvery
}

func (r *Deployment) lookForTimeouts(ctx context.Context) {
	wanted := slices.DeleteFunc(slices.Clone(r.Consumers), func(c *Consumer) bool { return !c.wanted.Swap(false) })
	r.look(ctx, r.Apart, forTimeout, reading{}, wanted...)
	r.positions.looked.Ring()
}

// HasFinished reports whether a consumer of this process has acked all that has reached its broker before a wait's deadline. known is
// false if the broker does not tell. It may wait a second for a look.
func (r *Deployment) HasFinished(ctx context.Context, c *Consumer, wait handle.Wait) (finished, known bool) {
	last := c.sighting()
	if c.Admission.IsRevoked() {
		return false, true
	}
	if r.brokerOf(c).Log == nil && c.Intake == nil {
		return false, c.Gate.IsCatchingUp() || time.Now().Before(c.caughtUp)
	}
	if finished, _ = last.fact.HasFinished(wait.Began, wait.Deadline); finished {
		return true, true
	}
	isStale := last.fact.At.Before(wait.Deadline) || time.Since(last.askedAt) > last.fact.At.Sub(wait.Deadline)/4
	if isStale && (last.failing.IsZero() || time.Since(last.askedAt) > lookTimeout+servicestate.BusyEvery) {
		last = r.awaitLook(ctx, c, wait.Fired)
	}
	isFresh := !last.fresh.Before(wait.Fired)
	until := wait.Deadline
	if isFresh && last.fact.At.Before(until) { // the timer was set under a shorter Timeout
		until = last.fact.At
	}
	switch finished, known = last.fact.HasFinished(wait.Began, until); {
	case known || c.Gate.IsClosed():
		return finished, true
	case !last.failing.IsZero():
		return false, time.Since(last.failing) < blindAfter
	}
	return false, !isFresh && last.fact.At.Before(wait.Deadline)
}

// finishedShare returns [servicestate.Reader].Finished.
func (c *Consumer) finishedShare(ctx context.Context, look servicestate.Look) time.Time {
	waiting := int64(math.MaxInt32)
	if look.Waiting != nil && deadline.Sleep(ctx, onTheWay) {
		waiting = *look.Waiting
	}
	return restore.Later(c.Intake.Finished(look.At, waiting), time.Unix(0, 0)).UTC()
}

// awaitLook returns the sighting once a look has begun after a time, or lookPatience is over.
func (r *Deployment) awaitLook(ctx context.Context, c *Consumer, after time.Time) sighting {
	rung, stop := r.positions.looked.Listen()
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	for {
		last := c.sighting()
		if !last.fresh.Before(after) || !last.failing.IsZero() && !last.askedAt.Before(after) || ctx.Err() != nil {
			return last
		}
		c.wanted.Store(true)
		select {
		case r.positions.wanted <- struct{}{}:
		default:
		}
		select {
		case <-rung:
		case <-ctx.Done():
		}
	}
}

// holds are the timeouts that this process has held, by the name of the consumer for which they wait.
type holds struct {
	mu     sync.Mutex // guards the rest
	held   map[string]map[dedup.ClaimID]hold
	toldAt map[string]time.Time
}

type hold struct {
	saga        string
	deadline    time.Time
	first, last time.Time // that a runner has asked
	cause       servicestate.HoldCause
}

// Hold notes that a timeout waits for a consumer of this store, and tells operators if that lasts.
func (r *Deployment) Hold(ctx context.Context, consumer string, wait handle.Wait, cause servicestate.HoldCause) {
	told := r.holds.note(consumer, wait, cause)
	if told.Count == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, noticeWithin)
	defer cancel()
	var err error
	if told.Seen, err = r.Store.Clock.Now(ctx); err == nil { // the next hold tries again
		_, _, _ = servicestate.StandingOf(consumer).Change(ctx, r.Store, func(f *servicestate.Standing) error { f.Held = told; return nil })
	}
}

// note returns what operators are to be told now, or nothing.
func (h *holds) note(consumer string, wait handle.Wait, cause servicestate.HoldCause) (told servicestate.HeldTimeouts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held == nil {
		h.held, h.toldAt = make(map[string]map[dedup.ClaimID]hold), make(map[string]time.Time)
	}
	if h.held[consumer] == nil {
		h.held[consumer] = make(map[dedup.ClaimID]hold)
	}
	all, now := h.held[consumer], time.Now()
	own, isKnown := all[wait.Instance]
	if !own.deadline.Equal(wait.Deadline) {
		own = hold{saga: wait.Saga, deadline: wait.Deadline, first: now}
	}
	if own.last, own.cause = now, cause; isKnown || len(all) < mostHeld {
		all[wait.Instance] = own
	}
	if now.Sub(h.toldAt[consumer]) < tellAfter {
		return told
	}
	h.toldAt[consumer] = now
	maps.DeleteFunc(all, func(_ dedup.ClaimID, one hold) bool { return now.Sub(one.last) > servicestate.HeldFor })
	for _, one := range all {
		if one.last.Sub(one.first) < tellAfter {
			continue
		}
		if told.Count++; told.Since.IsZero() || one.deadline.Before(told.Since) {
			told.Since = one.deadline
		}
		if told.Cause = max(told.Cause, one.cause); one.deadline.After(told.Until) {
			told.Until = one.deadline
		}
		if !slices.Contains(told.Sagas, one.saga) {
			told.Sagas = append(told.Sagas, one.saga)
		}
	}
	slices.Sort(told.Sagas)
	return told
}

// links are how sagas depend on a consumer, as far as this process knows.
type links struct {
	mu    sync.Mutex // guards known
	known servicestate.SagaLinks
}

// NoteSagas changes what this process knows of how sagas depend on the consumer. It reports whether a step or a feed is new.
func (c *Consumer) NoteSagas(change func(*servicestate.SagaLinks)) (isNew bool) {
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	known := &c.links.known
	before := len(known.Steps) + len(known.Feeds)
	change(known)
	return len(known.Steps)+len(known.Feeds) > before
}

// LookSoon has the facts of all consumers stored.
func (r *Deployment) LookSoon() { r.positions.lookWith(reading{}) }

// sagas adds that to what is stored.
func (c *Consumer) sagas(stored servicestate.SagaLinks, now time.Time) servicestate.SagaLinks {
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	return c.links.known.Merge(stored, now)
}
