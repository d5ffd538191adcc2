package memory

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// ListLetters returns dead letters without metadata and payload; see [store.Repairs].
func (s *Store) ListLetters(_ context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error) {
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list dead letters: limit: %d is not from 1 to 1000", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	newest := func(a, b store.StoredLetter) int {
		return cmp.Or(b.LastAt.Compare(a.LastAt), bytes.Compare(a.ID[:], b.ID[:]))
	}
	before := store.StoredLetter{ID: which.BeforeID, LastAt: which.Before}
	var found []store.StoredLetter
	for _, letter := range s.letters {
		if which.Consumer != "" && letter.Consumer.Name != which.Consumer || which.Class != "" && letter.Class != which.Class ||
			which.Topic != "" && letter.Topic != which.Topic || !which.ClaimID.IsZero() && letter.ClaimID != which.ClaimID ||
			!which.Before.IsZero() && newest(*letter, before) <= 0 {
			continue
		}
		brief := *letter
		brief.Metadata, brief.Payload = nil, nil
		found = append(found, brief)
	}
	slices.SortFunc(found, newest)
	return found[:min(limit, len(found))], nil
}

// FindLetter returns a dead letter; see [store.Repairs].
func (s *Store) FindLetter(_ context.Context, id [16]byte) (store.StoredLetter, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	letter := s.letters[id]
	if letter == nil {
		return store.StoredLetter{}, fmt.Errorf("find dead letter: %w", store.ErrNoLetter)
	}
	return *letter, nil
}

// DropLetter removes a letter; see [store.Repairs].
func (s *Store) DropLetter(ctx context.Context, order store.LetterOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("drop dead letter: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	letter := s.letters[order.Letter]
	if letter == nil {
		return fmt.Errorf("drop dead letter: %w", store.ErrNoLetter)
	}
	prospect, _ := s.standing(ctx, letter).Prospect(*letter)
	if err := order.Holds(*letter, prospect); err != nil {
		return fmt.Errorf("drop dead letter: %w", err)
	}
	s.dropLetter(letter, order, store.VerbDrop)
	return nil
}

// dropLetter removes a letter and records the change. The store is locked.
func (s *Store) dropLetter(letter *store.StoredLetter, order store.LetterOrder, verb string) {
	delete(s.letters, letter.ID)
	s.noteRepair(store.RepairEntry{
		Consumer: letter.Consumer.Name, ClaimID: letter.ClaimID, Letter: letter.ID, Verb: verb, Who: order.Who, Why: order.Why,
	})
}

// Redrive sends a letter's message again; see [store.Repairs].
func (s *Store) Redrive(ctx context.Context, order store.RedriveOrder) (time.Duration, error) {
	if err := order.Validate(); err != nil {
		return 0, fmt.Errorf("redrive: %w", err)
	}
	letter, err := s.FindLetter(ctx, order.Letter)
	if err != nil {
		return 0, fmt.Errorf("redrive: %w", err)
	}
	if err := s.lockRecord(ctx, letter.ClaimID); err != nil {
		return 0, fmt.Errorf("redrive: %w", err)
	}
	defer s.mu.Unlock()
	kept, err := s.redrive(ctx, order)
	if err != nil {
		return 0, fmt.Errorf("redrive: %w", err)
	}
	return kept, nil
}

// redrive implements Redrive. The store is locked, and the letter's record is not being settled.
func (s *Store) redrive(ctx context.Context, order store.RedriveOrder) (time.Duration, error) {
	letter := s.letters[order.Letter]
	if letter == nil {
		return 0, store.ErrNoLetter
	}
	now := s.clock.now()
	known := s.standing(ctx, letter)
	if held := s.claims[letter.ClaimID]; held != nil && (known.Claim == nil || held.relying > 0) {
		return 0, errAtWork
	}
	if err := order.Allows(*letter, known); err != nil {
		return 0, err
	}
	message, err := order.Message(*letter, now.Sub(letter.LastAt))
	if err == nil {
		err = message.Validate(store.DefaultMaxMessageBytes)
	}
	if err != nil || order.Dry {
		return message.Delay, err
	}
	if err := s.reissue(letter.ClaimID, now); err != nil {
		return 0, err
	}
	s.freeClaim(letter.ClaimID)
	message.ID = cmp.Or(message.ID, dedup.RandomMessageID())
	s.outbox.commit([]store.Message{message})
	s.dropLetter(letter, order.LetterOrder, order.Verb())
	return message.Delay, nil
}

// standing returns the state of a letter's intent. The store is locked.
func (s *Store) standing(ctx context.Context, letter *store.StoredLetter) store.Standing {
	known := store.Standing{Claim: s.foundClaim(letter.ClaimID), Calls: s.callsOf(letter.ClaimID)}
	known.Forgotten, _ = s.Forgotten(ctx, letter.Consumer) // never fails
	if record := s.records[letter.ClaimID]; record != nil {
		known.Record = record.held(s.clock.now())
	}
	return known
}

// reissue opens the next generation of a terminal record and releases it for the next delivery.
func (s *Store) reissue(id dedup.ClaimID, now time.Time) error {
	held := s.records[id]
	if held == nil || !held.Status.Terminal() {
		return nil
	}
	next, err := held.Renew(held.Fingerprint, now, time.Second)
	if err == nil {
		next, err = next.Release(next.LockVersion, now, true)
	}
	if err != nil {
		return err
	}
	s.records[id] = &record{Record: next, id: id, consumer: held.consumer, key: held.key, saga: held.saga, createdAt: held.createdAt, beganAt: now, ended: true}
	return nil
}
