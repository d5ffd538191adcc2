package outbox

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

const (
	// leastKeepPublished bounds how often a busy outbox changes its slot, which costs the database up to a second.
	leastKeepPublished = time.Minute
	// expireEvery is the longest time between two looks, in case a clock jumps.
	expireEvery = time.Hour
	// expireAgain is the longest wait for messages that are due and can't go yet.
	expireAgain = 5 * time.Minute
)

// expire deletes published messages when they are due. The store says when that is, so an idle relay hardly asks.
func (s *session) expire(ctx context.Context) error {
	if s.roles.Expiring == nil || s.config.KeepPublished < 0 {
		return nil
	}
	for wait, again := time.Second, time.Second; deadline.Sleep(ctx, wait); {
		if next := s.expireOnce(ctx); next > 0 {
			wait, again = min(next, expireEvery), time.Second
		} else {
			wait, again = again, min(2*again, expireAgain)
		}
	}
	return nil
}

// expireOnce returns how long nothing is due, or 0.
func (s *session) expireOnce(ctx context.Context) time.Duration {
	expiring, cancel := context.WithTimeout(ctx, tidyTimeout)
	defer cancel()
	done, err := s.roles.Expiring.Expire(expiring, store.ExpiryOrder{Part: store.SweepPublished, After: s.config.KeepPublished})
	if err == nil {
		return done.Next
	}
	if ctx.Err() == nil { // publishing goes on without it
		s.tell(ctx, Event{Kind: EventFailed, Bucket: -1, Err: err})
	}
	return 0
}
