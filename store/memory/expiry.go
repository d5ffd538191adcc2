package memory

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var _ store.Expiring = (*Store)(nil)

// Expire deletes all of a part that is old; see [store.Expiring].
func (s *Store) Expire(ctx context.Context, order store.ExpiryOrder) (store.Expired, error) {
	if err := order.Validate(); err != nil {
		return store.Expired{}, fmt.Errorf("expire: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return store.Expired{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	done := store.Expired{Swept: store.Swept{Done: true}, Next: max(order.After, time.Nanosecond)}
	before := s.clock.now().Add(-order.After)
	switch order.Part {
	case store.SweepPublished:
		done.Removed = expire(&s.outbox.messages, order.Dry, func(one stored) bool {
			return !one.At.After(before) && one.commit <= count(s.outbox.buckets[one.Bucket()].cursor.Prev)
		})
	case store.SweepLetters:
		done.Removed = s.expireLetters(order, before)
	default:
		done.Removed = s.expireEntries(order, before)
	}
	return done, nil
}

// expire deletes the old entries of all, or only counts them in a dry run.
func expire[S ~[]T, T any](all *S, dry bool, old func(T) bool) int64 {
	kept := slices.DeleteFunc(slices.Clone(*all), old)
	removed := len(*all) - len(kept)
	if !dry {
		*all = kept
	}
	return int64(removed)
}

func (s *Store) expireLetters(order store.ExpiryOrder, before time.Time) (removed int64) {
	for _, letter := range s.letters {
		if record := s.records[letter.ClaimID]; !letter.LastAt.Before(before) || record != nil && record.Failure == dedup.ClassIndeterminate {
			continue
		}
		removed++
		if !order.Dry {
			s.dropLetter(letter, order.Drop(), store.VerbDrop)
		}
	}
	return removed
}

func (s *Store) expireEntries(order store.ExpiryOrder, before time.Time) int64 {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	return expire(&s.trail, order.Dry, func(one entry) bool {
		of := s.watched.consumers[rules.Name{Name: one.Consumer}]
		return one.At.Before(before) && (one.Verb != store.VerbDrop || of == nil || one.At.Before(of.Forgotten))
	})
}
