package memory

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Quarantine stores a dead letter without a claim; see [store.Inbox].
func (s *Store) Quarantine(_ context.Context, letter store.DeadLetter) error {
	if err := rules.CheckQuarantine(letter); err != nil {
		return err
	}
	s.watched.meet(letter.Consumer, s.clock.now())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keep(letter)
	return nil
}

// keep stores a letter once and counts it after that. The store is locked.
func (s *Store) keep(letter store.DeadLetter) {
	if letter.Holds != nil {
		s.holdLane(letter)
		letter.Holds = nil
	}
	now := s.clock.now()
	if kept, again := s.letters[letter.ID()]; again {
		kept.Seen++
		kept.LastAt = now
		return
	}
	letter.Scope, letter.Reason = "", rules.Cut(letter.Reason)
	letter.Metadata = maps.Clone(letter.Metadata)
	letter.Payload = bytes.Clone(letter.Payload)
	s.letters[letter.ID()] = &store.StoredLetter{DeadLetter: letter, ID: letter.ID(), Seen: 1, FirstAt: s.nextFirstAt(now), LastAt: now}
}

// nextFirstAt sets the letters of one instant a nanosecond apart. They are redriven in the order of that time, and the clock stands
// still in a bubble of package testing/synctest.
func (s *Store) nextFirstAt(now time.Time) time.Time {
	if now.Equal(s.letterAt) {
		s.letterOffset++
	} else {
		s.letterAt, s.letterOffset = now, 0
	}
	return now.Add(s.letterOffset)
}

// Letters returns dead letters, newest first; see [store.DeadLetters].
func (s *Store) Letters(_ context.Context, consumer string, limit int) ([]store.StoredLetter, error) {
	if err := rules.CheckLimit("list dead letters", limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []store.StoredLetter
	for _, letter := range s.letters {
		if letter.Consumer.Name == consumer {
			found = append(found, *letter)
		}
	}
	slices.SortFunc(found, func(a, b store.StoredLetter) int {
		return cmp.Or(b.LastAt.Compare(a.LastAt), bytes.Compare(a.ID[:], b.ID[:]))
	})
	return found[:min(limit, len(found))], nil
}
