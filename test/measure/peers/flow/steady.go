package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// arrivals says how messages come.
type arrivals struct {
	rate   int // a second, for each consumer
	length time.Duration
}

func (a arrivals) messages() int { return int(a.length.Seconds() * float64(a.rate)) }

// steady is a transactional consumer with default settings whose messages arrive steadily, and what became of them.
type steady struct {
	broker string
	wiring wiring
	plan   plan
	// fail returns the handler's error for a message, at a time since the arrivals began. Optional.
	fail func(n int, now time.Duration) error

	turn   *turn
	source source
	stop   func() error

	// These are times since epoch.
	began     atomic.Int64
	sent      []time.Duration
	committed []atomic.Int64
	ended     time.Duration

	dead int
}

var epoch = time.Now()

// leading is how many messages go ahead of the arrivals. They never fail and are not timed; once they are handled,
// the group is joined and each partition is being read.
func (b *bench) leading() int { return 2 * b.partitions }

func (b *bench) steadyPlan(a arrivals) plan { return newPlan(b.leading()+a.messages(), b.partitions) }

func (s *steady) name() string { return fmt.Sprintf("%s, %v", s.broker, s.wiring) }

// sideBySide runs consumers at the same time, so that they share the machine's noise, until each has handled what it can.
func (b *bench) sideBySide(ctx context.Context, a arrivals, all []*steady) (err error) {
	for _, s := range all {
		defer func() { err = errors.Join(err, s.close(ctx)) }()
		if err := s.open(ctx, b); err != nil {
			return fmt.Errorf("%s: %w", s.name(), err)
		}
	}
	if err := each(ctx, all, func(ctx context.Context, s *steady) error { return s.join(ctx) }); err != nil {
		return err
	}
	if err := each(ctx, all, func(ctx context.Context, s *steady) error { return s.feed(ctx, a) }); err != nil {
		return err
	}
	if err := each(ctx, all, func(ctx context.Context, s *steady) error { return s.finish(ctx) }); err != nil {
		return err
	}
	for _, s := range all {
		if s.dead, err = b.enter(ctx, s.turn, s.name()); err != nil {
			return err
		}
	}
	return nil
}

func each(ctx context.Context, all []*steady, do func(context.Context, *steady) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, s := range all {
		group.Go(func() error {
			if err := do(ctx, s); err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (s *steady) open(ctx context.Context, b *bench) error {
	s.sent, s.committed = make([]time.Duration, s.plan.messages), make([]atomic.Int64, s.plan.messages)
	t, err := b.newTurn(ctx, s.plan, s.wiring, true)
	if err != nil {
		return err
	}
	s.turn = t
	if s.source, err = t.openSource(ctx, s.broker); err != nil {
		return err
	}
	config := settings()
	if config.OnEvent, err = s.noteCommits(); err != nil {
		return err
	}
	sub, err := t.subscriber(s.broker)
	if err != nil {
		return err
	}
	s.stop, err = t.routeClaimed(ctx, sub, config, func(ctx context.Context, n int, row []any) error {
		if s.fail != nil && n >= b.leading() {
			if err := s.fail(n, time.Since(epoch)-time.Duration(s.began.Load())); err != nil {
				return err
			}
		}
		return t.write(ctx, row)
	})
	return err
}

func (s *steady) noteCommits() (func(context.Context, consumer.Event), error) {
	numbers := make(map[dedup.ClaimID]int, s.plan.messages)
	for n := range s.plan.messages {
		id, err := dedup.NewClaimID(consumerName, dedup.Key{Scope: dedup.Global, ID: strconv.Itoa(n)})
		if err != nil {
			return nil, err
		}
		numbers[id] = n
	}
	return func(_ context.Context, e consumer.Event) {
		if e.Kind == consumer.EventClaimed {
			s.committed[numbers[e.ClaimID]].Store(int64(time.Since(epoch)))
		}
	}, nil
}

func (s *steady) join(ctx context.Context) error {
	leading := s.turn.leading()
	for n := range leading {
		if err := s.source.send(ctx, n); err != nil {
			return err
		}
	}
	ended, err := s.turn.reach(ctx, leading)
	if err == nil && ended < leading {
		err = fmt.Errorf("%d of the first %d messages are handled after %v", ended, leading, patience)
	}
	return err
}

// feed sends each message at a random time within its share of a second, so that the consumers are not in step. A
// message's wait begins when it is handed to the producer: a producer that is late is not the consumer's doing.
func (s *steady) feed(ctx context.Context, a arrivals) error {
	began, gap := time.Since(epoch), time.Second/time.Duration(a.rate)
	s.began.Store(int64(began))
	for i := range a.messages() {
		if err := wait(ctx, began+time.Duration(i)*gap+rand.N(gap)-time.Since(epoch)); err != nil {
			return err
		}
		n := s.turn.leading() + i
		s.sent[n] = time.Since(epoch)
		if err := s.source.send(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

func (s *steady) finish(ctx context.Context) error {
	err := s.turn.drain(ctx)
	s.ended = time.Since(epoch)
	stop := s.stop
	s.stop = nil
	return errors.Join(err, stop())
}

// close removes as much as open has made.
func (s *steady) close(ctx context.Context) (err error) {
	if s.stop != nil {
		err = s.stop()
	}
	if s.source.remove != nil {
		err = errors.Join(err, s.source.remove(context.WithoutCancel(ctx)))
	}
	if s.turn != nil {
		err = errors.Join(err, s.turn.close(ctx))
	}
	return err
}

// rate is how many messages were really sent in a second.
func (s *steady) rate() float64 {
	return float64(s.plan.messages-s.turn.leading()) / (s.sent[s.plan.messages-1] - time.Duration(s.began.Load())).Seconds()
}

// waits are sorted.
type waits []time.Duration

// waits returns the times from the producer to COMMIT, but for some messages. One that was not committed has waited to
// the end.
func (s *steady) waits(leftOut func(n int) bool) (all waits) {
	for n := s.turn.leading(); n < s.plan.messages; n++ {
		if leftOut(n) {
			continue
		}
		committed := time.Duration(s.committed[n].Load())
		if committed == 0 {
			committed = s.ended
		}
		all = append(all, committed-s.sent[n])
	}
	slices.Sort(all)
	return all
}

func (w waits) percentile(p int) time.Duration { return w[(len(w)-1)*p/100] }
