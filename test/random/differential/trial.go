package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// patience is how long a program may go without a handler's run or a nack. No healthy program comes near it.
const patience = 2 * time.Minute

// trial runs a program on oncebox.
type trial struct {
	plan
	bed      *bed
	watch    *watch
	memories map[string]*memory
	struck   atomic.Bool
	// failedFirst are the dead letters before a redrive.
	failedFirst []delivery
	// expired are the dead letters that a time limit has removed, with their reasons.
	expired map[delivery]string
	// oddities are differences that the books don't show.
	oddities []string
}

type verdict string

const (
	same     verdict = "same"
	refused  verdict = "refused"
	differed verdict = "differed"
	stalled  verdict = "stalled"
)

// result is what has become of a program.
type result struct {
	verdict verdict
	why     []string
	shared  bool // rows of several messages were committed by one transaction
}

func (r result) wrong() bool { return r.verdict == differed || r.verdict == stalled }

var errStalled = errors.New("stalled")

// judge runs a program both ways. An error is one of the test or its servers.
func (b *bed) judge(ctx context.Context, p program) (_ result, err error) {
	defer func() {
		if err == nil { // else the run is over
			err = b.tidy(ctx, p)
		}
	}()
	if err := b.prepare(ctx, p); err != nil {
		return result{}, err
	}
	t := &trial{plan: p.plan(), bed: b, watch: newWatch()}
	t.memories = t.newMemories()
	ended := t.run(ctx)
	if ended != nil && !errors.Is(ended, errStalled) {
		return result{}, ended
	}
	if err := t.reveal(ctx, b, eventTopic); err != nil {
		t.oddities = append(t.oddities, err.Error())
	}
	got, err := b.booksOfTrial(ctx, t.forgets)
	if err != nil {
		return result{}, err
	}
	for one, reason := range t.expired {
		got.failed, got.reasons[one] = append(got.failed, one), reason
	}
	if t.refusals != nil && ended == nil {
		answered, err := t.refusals(ctx, t)
		if got.failed = append(got.failed, answered...); err != nil {
			t.oddities = append(t.oddities, err.Error())
		}
	}
	if ended != nil {
		if got.untouched() && t.refusedBy(t.watch.lastError()) {
			return result{verdict: refused}, nil
		}
		return result{verdict: stalled, why: []string{ended.Error()}}, nil
	}
	turnedAway := slices.DeleteFunc(slices.Clone(got.failed), func(one delivery) bool { return !t.refusedBy(got.reasons[one]) })
	want, err := b.booksOfReference(ctx, p.plan(), t.failedFirst, got.failed, turnedAway)
	if err != nil {
		return result{}, fmt.Errorf("reference: %w", err)
	}
	if t.manyKeys {
		want.sortByNumber()
		got.sortByNumber()
	}
	if why := slices.Concat(t.oddities, compare(want, got)); len(why) > 0 {
		return result{verdict: differed, why: why, shared: got.shared}, nil
	}
	if len(turnedAway) > 0 {
		return result{verdict: refused}, nil
	}
	return result{verdict: same, shared: got.shared}, nil
}

// run returns when all messages are acked and the service has stopped, or with errStalled.
func (t *trial) run(ctx context.Context) error {
	waves := t.waves()
	if t.skipsBacklog {
		waves = slices.Insert(waves, 0, []order{{number: 99}}) // the reference never gets it
	}
	if err := t.bed.publish(ctx, t.plan, waves[0]); err != nil {
		return err
	}
	s, err := t.start(ctx)
	defer func() { s.close() }()
	if err != nil {
		return err
	}
	var later []func(ctx context.Context, s *service) error
	for _, wave := range waves[1:] {
		later = append(later, func(ctx context.Context, _ *service) error { return t.bed.publish(ctx, t.plan, wave) })
	}
	if t.skipsBacklog {
		publish := later[0]
		later[0] = func(ctx context.Context, s *service) error { // a replay must not send the backlog again
			return errors.Join(t.bed.exec(ctx, `DELETE FROM watermill_orders`), publish(ctx, s))
		}
	}
	for later = append(later, t.afterwards...); ; {
		switch running, err := s.drain(ctx); {
		case err != nil:
			return err
		case !running:
			s.close()
			if s, err = t.start(ctx); err != nil {
				return err
			}
		case len(later) > 0:
			if err := later[0](ctx, s); err != nil {
				t.oddities = append(t.oddities, err.Error())
			}
			later = later[1:]
		default:
			s.halt()
			if switched, _ := s.switchedRole(ctx); switched { // a connection that was cut has no role
				t.oddities = append(t.oddities, "a connection of the pool has kept a handler's role")
			}
			return nil
		}
	}
}

// waves splits the messages where two subscriptions would race for a key. Each wave waits for the one before it.
func (p plan) waves() [][]order {
	waves := [][]order{nil}
	for _, one := range p.orders {
		rival := func(other order) bool {
			return other.number == one.number && other.has(otherKind) != one.has(otherKind)
		}
		if p.kinds == kindsConflict && slices.ContainsFunc(waves[len(waves)-1], rival) {
			waves = append(waves, nil)
		}
		waves[len(waves)-1] = append(waves[len(waves)-1], one)
	}
	return waves
}

// drain waits until each subscriber has acked all messages, or the service has stopped.
func (s *service) drain(ctx context.Context) (running bool, err error) {
	tick, limit := time.NewTicker(20*time.Millisecond), time.NewTicker(patience)
	defer tick.Stop()
	defer limit.Stop()
	counted := s.watch.counted.Load()
	for {
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-s.stopped:
			return false, s.wrong
		case <-s.watch.stalled:
			return false, fmt.Errorf("%w: %s", errStalled, s.watch.why)
		case <-limit.C:
			before := counted
			if counted = s.watch.counted.Load(); counted == before {
				return false, fmt.Errorf("%w: nothing has happened for %v; last error: %s", errStalled, patience, s.watch.lastError())
			}
		case <-tick.C:
		}
		if done, err := s.done(ctx); err != nil || done {
			return true, err
		}
	}
}

// done reports whether all messages are acked, and none of them waits elsewhere.
func (s *service) done(ctx context.Context) (bool, error) {
	groups, err := s.bed.groupsDone(ctx)
	if err != nil || s.idle == nil {
		return groups == s.subscribers, err
	}
	idle, err := s.idle(ctx, s.bed)
	return idle && groups == s.subscribers, err
}
