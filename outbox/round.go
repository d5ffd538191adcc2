package outbox

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

// A round saves the cursors of the windows that were finished since the last one, and then opens and reads the next windows. Each of
// these is one call of the store, for any number of buckets. A store that lacks package rounds saves them side by side.
//
// Invariant: while the cursor behind a bucket's last page is unsaved, the bucket publishes nothing, and no renewal saves that cursor.
// A store that deletes published messages would keep them then, although the cursor's mark has passed them.

const (
	// sharedRound is the time between rounds under a steady stream. A message waits for half of that on average.
	// A fast stream gets twice as long, which halves what the database and the broker do for its rounds.
	sharedRound = 20 * time.Millisecond
	// A stream is steady from steadyFrom messages in streamMemory. One message after the other, as of a saga, can't reach that.
	steadyFrom, fastFrom, streamMemory = 25, 55, 100 * time.Millisecond
)

// stream counts recent messages. Each counts less as it grows older.
type stream struct {
	recent float64
	at     time.Time
}

func (s *stream) add(messages int, now time.Time) {
	s.recent = s.recent*math.Exp(-float64(now.Sub(s.at))/float64(streamMemory)) + float64(messages)
	s.at = now
}

// between returns the least time from one round to the next. A sink that gathers makes a round cheap, and paces a steady stream by itself.
func (s *stream) between(gathers bool) time.Duration {
	switch {
	case s.recent >= fastFrom:
		return 2 * sharedRound
	case s.recent >= steadyFrom && !gathers:
		return sharedRound
	}
	return minPoll
}

// longestRound is for how long a slow bucket holds up the next round.
const longestRound = 100 * time.Millisecond

// awaitRound waits until the last round is published, for a sink that sends one at a time. Otherwise the buckets would fall into groups that
// take turns, and a message could wait for three transactions.
func (s *session) awaitRound(ctx context.Context, began time.Time) {
	isBusy := func() bool {
		s.turn.Lock()
		defer s.turn.Unlock()
		return slices.ContainsFunc(s.handed, func(bucket int) bool { _, idle := s.idle[bucket]; return !idle && s.buckets[bucket] != nil })
	}
	ctx, cancel := context.WithDeadline(ctx, began.Add(longestRound))
	defer cancel()
	for ctx.Err() == nil && isBusy() {
		select {
		case <-s.asked:
		case <-ctx.Done():
		}
	}
}

// saveRound saves those of the cursors that their workers have left to it. It stops the workers whose lease is lost, and returns the others'.
func (s *session) saveRound(ctx context.Context, cursors []store.Cursor) (held []store.Cursor, err error) {
	s.turn.Lock()
	due := slices.DeleteFunc(slices.Clone(cursors), func(one store.Cursor) bool { return !s.buckets[one.Bucket].unsaved })
	s.turn.Unlock()
	if len(due) == 0 {
		return cursors, nil
	}
	lost, err := s.saveAll(ctx, due)
	if err != nil {
		return nil, err
	}
	s.turn.Lock()
	defer s.turn.Unlock()
	for _, cursor := range due {
		if one := s.buckets[cursor.Bucket]; slices.Contains(lost, cursor.Bucket) {
			one.stop(store.ErrLeaseLost)
		} else {
			one.unsaved = false
		}
	}
	return slices.DeleteFunc(slices.Clone(cursors), func(one store.Cursor) bool { return slices.Contains(lost, one.Bucket) }), nil
}

func (s *session) saveAll(ctx context.Context, cursors []store.Cursor) (lost []int, err error) {
	if together := rounds.SaveOf(s.roles.Rounds); together != nil {
		ctx, cancel := s.store.enter(ctx)
		defer cancel()
		return together(ctx, cursors)
	}
	var saving errgroup.Group
	var isLost [store.Buckets]bool
	for _, one := range cursors {
		saving.Go(func() error {
			err := s.store.Save(ctx, one)
			if isLost[one.Bucket] = errors.Is(err, store.ErrLeaseLost); isLost[one.Bucket] {
				return nil
			}
			return err
		})
	}
	err = saving.Wait()
	for bucket, is := range isLost {
		if is {
			lost = append(lost, bucket)
		}
	}
	return lost, err
}

// saveNow is for a worker that has to publish before the next round.
func (w *worker) saveNow(ctx context.Context) error {
	if !w.unsaved {
		return nil
	}
	w.unsaved = false
	return w.session.store.Save(ctx, w.cursor)
}
