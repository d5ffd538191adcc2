package deployment

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// At its deadline, an event may be on its way through this service: its cause lies in the topic of a consumer that publishes it, or it
// lies in the outbox. The broker then stamps it with a later time. So each station must have finished up to the time at which the one
// before it was seen to have.

// passage says that all which had come to a station by upTo had left it by at. Both are by the store's clock, and seen by that of the process.
type passage struct{ upTo, at, seen time.Time }

// mostPassages bounds those of a station.
const mostPassages = 256

// station keeps its passages, so that what a timeout waits for does not move on while it waits.
type station struct {
	mu       sync.Mutex // guards passages
	passages []passage  // by upTo
	askedAt  time.Time  // is guarded by [positions].asking
}

// after returns a wait for the next station, if this one is known to have finished up to its deadline.
func (s *station) after(wait handle.Wait) (next handle.Wait, passed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, _ := slices.BinarySearchFunc(s.passages, wait.Deadline, func(one passage, to time.Time) int { return one.upTo.Compare(to) })
	if i == len(s.passages) {
		return wait, false
	}
	wait.Deadline, wait.Fired = s.passages[i].at, s.passages[i].seen
	return wait, true
}

func (s *station) note(one passage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.passages) - 1; last >= 0 && !one.upTo.After(s.passages[last].upTo) {
		return
	}
	if len(s.passages) == mostPassages { // a later one serves as well
		for i := range mostPassages / 2 {
			s.passages[i] = s.passages[2*i+1]
		}
		s.passages = s.passages[:mostPassages/2]
	}
	s.passages = append(s.passages, one)
}

// roughly is how exact a deadline is that is only known to be over.
const roughly = 5 * time.Second

// Upstream returns the wait that holds for a consumer of events, once nothing from before the deadline is on its way to its topic.
// Until then it holds the timeout.
func (r *Deployment) Upstream(ctx context.Context, c *Consumer, wait handle.Wait) (next handle.Wait, held bool) {
	now, next := r.StoreNow(), wait
	if wait.Deadline.Sub(now) > roughly { // the timer was set under a shorter Timeout
		next.Deadline = now.Truncate(roughly)
	}
	var finished []time.Time
	for _, one := range r.Consumers {
		if one.Outset.Rebuilds != "" || slices.Contains(wait.Consumers, one.Name) || !one.sagas(one.sighting().fact.Sagas, now).IsFeeding(c.Terms.Topic) {
			continue
		}
		if has, known := r.HasFinished(ctx, one, next); known && !has {
			r.Hold(ctx, one.Name, next, "")
			return wait, true
		} else if known {
			finished = append(finished, one.sighting().fact.Finished)
		}
	}
	if r.Broker.Log == nil && c.Intake == nil || r.Store.StateReader == nil {
		return wait, false
	}
	passed := true
	if finished != nil {
		next, passed = r.pass(ctx, &c.fed, next, func(context.Context) (time.Time, error) { return slices.MinFunc(finished, time.Time.Compare), nil })
	}
	if passed {
		next, passed = r.pass(ctx, &r.outbox, next, r.publishedUpTo)
	}
	if !passed {
		r.Hold(ctx, c.Name, wait, servicestate.InOutbox)
	}
	if next.Deadline.Before(wait.Deadline) {
		next = wait
	}
	return next, !passed
}

// pass is [station.after]. It asks up to when the station has finished, unless it knows enough or has just done that.
func (r *Deployment) pass(ctx context.Context, s *station, wait handle.Wait, ask func(context.Context) (upTo time.Time, err error)) (next handle.Wait, passed bool) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	select {
	case r.positions.asking <- struct{}{}:
		defer func() { <-r.positions.asking }()
	case <-ctx.Done():
		return wait, false
	}
	if next, passed = s.after(wait); passed || time.Since(s.askedAt) < lookGap {
		return next, passed
	}
	var one passage
	var err error
	if one.upTo, err = ask(ctx); err == nil {
		one.seen = time.Now()
		one.at, err = r.Store.Clock.Now(ctx)
	}
	if s.askedAt = time.Now(); err == nil {
		s.note(one)
	}
	return s.after(wait)
}

// mostParked bounds the parked messages that a timeout looks at.
const mostParked = 500

// publishedUpTo counts a parked message as published, unless sagas wait for its topic.
func (r *Deployment) publishedUpTo(ctx context.Context) (time.Time, error) {
	asked, err := r.Store.Clock.Now(ctx)
	if err != nil {
		return asked, err
	}
	state, err := r.Store.StateReader.State(ctx)
	upTo, left := asked.Add(-state.Oldest()), mostParked
	if err == nil && state.Parked+state.Dead > 0 && r.Store.Operator != nil {
		err = repair.ListParked{}.Each(ctx, r.Store, func(one store.ParkedMessage) bool {
			isAwaited := !one.Released && slices.ContainsFunc(r.Consumers, func(c *Consumer) bool {
				role := c.sagas(servicestate.SagaLinks{}, asked)
				return c.Terms.Topic == one.Topic && (role.Answers || role.Events)
			})
			if left--; isAwaited && one.At.Before(upTo) {
				upTo = one.At
			}
			return !isAwaited && left > 0
		})
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrUnavailable) { // a role may lack the right, and then the outbox is another's
		err = nil
	}
	return upTo, err
}
