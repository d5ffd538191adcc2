package outbox

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

const (
	// tidyEvery is how often slots are checked while messages arrive; a slot holds a million.
	tidyEvery = time.Second
	// tidyTimeout allows for scanning a million messages on a slow database.
	tidyTimeout = 2 * time.Minute
	// tidyRounds follow the last message. One is not enough: it records no tick just after another relay's.
	tidyRounds = 2
	// tidyAfterPolls is how often an idle relay tidies. Each poll may leave a cursor for every bucket.
	tidyAfterPolls = 200
)

// tidy moves due delayed messages, records ticks and empties slots.
func (s *session) tidy(ctx context.Context) error {
	tick := time.NewTicker(tidyEvery)
	defer tick.Stop()
	for rounds := tidyRounds; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-s.due:
			if err := s.moveDue(ctx); err != nil && ctx.Err() == nil {
				return err
			}
		case <-tick.C:
			if s.untidy.Swap(false) || s.publishes() {
				rounds = tidyRounds
			}
			if rounds > 0 && s.tidyOnce(ctx) {
				rounds--
			}
		}
	}
}

func (s *session) moveDue(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, tidyTimeout)
	defer cancel()
	if held, err := s.holdsDelayed(ctx); held || err != nil {
		return err
	}
	moved, err := s.store.MoveDue(ctx, s.config.PageMessages)
	if moved > 0 {
		signal(s.woken)
	}
	return err
}

// tidyOnce reports whether nothing is left to do.
func (s *session) tidyOnce(ctx context.Context) (finished bool) {
	tidying, cancel := context.WithTimeout(ctx, tidyTimeout)
	defer cancel()
	done, err := s.store.Tidy(tidying)
	if err != nil && ctx.Err() == nil { // publishing goes on without it
		s.tell(ctx, Event{Kind: EventFailed, Bucket: -1, Err: err})
	}
	if ctx.Err() == nil {
		s.logRing(ctx, err)
	}
	if done.Emptied > 0 {
		s.tell(ctx, Event{Kind: EventEmptied, Bucket: -1, Count: done.Emptied})
	}
	if done.Full > 0 {
		s.tell(ctx, Event{Kind: EventFull, Bucket: -1, Count: done.Full})
	}
	return err == nil && done.Full == 0
}

// publishes reports whether a bucket is not idle. No poll may then see the messages that arrive.
func (s *session) publishes() bool {
	s.turn.Lock()
	defer s.turn.Unlock()
	return len(s.idle) < len(s.buckets)
}

// notePoll asks for tidying if messages were appended since the last poll. Only the opener calls it.
func (s *session) notePoll(opening store.Opening) {
	if s.polls++; opening.High != s.high || s.polls >= tidyAfterPolls {
		s.high, s.polls = opening.High, 0
		s.untidy.Store(true)
	}
}
