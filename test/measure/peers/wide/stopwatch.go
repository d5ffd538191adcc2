package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox/consumer"
)

// patience is how long a turn may go without progress.
const patience = 3 * time.Minute

// stopwatch times the messages that follow the warm-up. It is safe for concurrent use.
type stopwatch struct {
	// total includes the warm-up.
	warmup, total int
	trips         func() int64
	finished      chan struct{}

	mu       sync.Mutex // guards the rest
	count    int
	from, to reading
}

// reading is what had been done at a moment.
type reading struct {
	at    time.Time
	count int
	trips int64
}

func newStopwatch(warmup, timed int, trips func() int64) *stopwatch {
	watch := &stopwatch{warmup: warmup, total: warmup + timed, trips: trips, finished: make(chan struct{})}
	watch.from = watch.read()
	return watch
}

func (s *stopwatch) read() reading { return reading{at: time.Now(), count: s.count, trips: s.trips()} }

// add counts finished messages.
func (s *stopwatch) add(messages int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count += messages
	switch {
	case s.count <= s.warmup:
		s.from = s.read()
	case s.count >= s.total && s.to.at.IsZero():
		s.to = s.read()
		close(s.finished)
	}
}

// addClaim is the OnEvent of a consumer.
func (s *stopwatch) addClaim(_ context.Context, event consumer.Event) {
	if event.Kind == consumer.EventClaimed {
		s.add(1)
	}
}

func (s *stopwatch) counted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count
}

// awaitAll returns when all messages are counted. It fails if they have stopped coming.
func (s *stopwatch) awaitAll(ctx context.Context) error {
	for {
		before := s.counted()
		select {
		case <-s.finished:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(patience):
			if s.counted() == before {
				return fmt.Errorf("only %d of %d messages have come", before, s.total)
			}
		}
	}
}

// pace returns the timed messages per second, and the round trips of each.
func (s *stopwatch) pace() (rate, trips float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	messages := float64(s.to.count - s.from.count)
	return messages / s.to.at.Sub(s.from.at).Seconds(), float64(s.to.trips-s.from.trips) / messages
}
