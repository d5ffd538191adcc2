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
	"github.com/oncebox/oncebox/store/internal/rules"
)

// FindClaim returns a claim of the transactional path; see [store.Repairs]. Timed is always false, because this store
// does not keep claims by day.
func (s *Store) FindClaim(_ context.Context, id dedup.ClaimID) (store.FoundClaim, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.foundClaim(id)
	if found == nil {
		return store.FoundClaim{}, fmt.Errorf("find claim: %w", store.ErrNoClaim)
	}
	return *found, nil
}

// foundClaim returns nil when there is none that was committed. The store is locked.
func (s *Store) foundClaim(id dedup.ClaimID) *store.FoundClaim {
	held := s.claims[id]
	if held == nil || !held.record.Status.Terminal() {
		return nil
	}
	return &store.FoundClaim{
		ClaimID: id, Consumer: held.consumer.Name, At: held.record.CompletedAt, Failed: held.record.Status == dedup.Failed, Undone: held.undone,
	}
}

// isInFlight reports whether an open transaction has taken a claim, or relies on its failure.
func (s *Store) isInFlight(id dedup.ClaimID) bool {
	held := s.claims[id]
	return held != nil && (s.foundClaim(id) == nil || held.relying > 0)
}

// ForgetClaim removes a claim; see [store.Repairs].
func (s *Store) ForgetClaim(_ context.Context, order store.ClaimOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("forget claim: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hasLetter := false
	for _, letter := range s.letters {
		hasLetter = hasLetter || letter.ClaimID == order.ClaimID && letter.Class != dedup.ClassKeyReused
	}
	found := s.foundClaim(order.ClaimID)
	if err := rules.MayForget(found, s.isInFlight(order.ClaimID), hasLetter); err != nil {
		return fmt.Errorf("forget claim: %w", err)
	}
	s.freeClaim(order.ClaimID)
	s.noteRepair(store.TrailEntry{Consumer: found.Consumer, ClaimID: order.ClaimID, Verb: store.VerbForget, Who: order.Who, Why: order.Why})
	return nil
}

// freeClaim removes a claim, with the count of its failed runs. The store is locked.
func (s *Store) freeClaim(id dedup.ClaimID) {
	delete(s.claims, id)
	delete(s.attempts, id)
}

// ListLetters returns dead letters without metadata and payload; see [store.Repairs].
func (s *Store) ListLetters(_ context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error) {
	if err := rules.CheckLimit("list dead letters", limit); err != nil {
		return nil, err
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
	if err := rules.MayDrop(order, *letter, s.standing(ctx, letter), s.isInFlight(letter.ClaimID)); err != nil {
		return fmt.Errorf("drop dead letter: %w", err)
	}
	s.dropLetter(letter, order, store.VerbDrop)
	return nil
}

// dropLetter removes a letter and records the change. The store is locked.
func (s *Store) dropLetter(letter *store.StoredLetter, order store.LetterOrder, verb string) {
	delete(s.letters, letter.ID)
	s.freeLanes(letter.ID)
	s.noteRepair(store.TrailEntry{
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
	if err := rules.MayRedrive(order, *letter, s.standing(ctx, letter), s.isInFlight(letter.ClaimID)); err != nil {
		return 0, err
	}
	message, deferring, err := s.wayOf(order, letter)
	if err != nil || order.Dry {
		return message.Delay, err
	}
	if err := s.reissue(letter.ClaimID, now); err != nil {
		return 0, err
	}
	s.freeClaim(letter.ClaimID)
	if deferring {
		s.redriveDeferred(letter)
	} else {
		message.ID = cmp.Or(message.ID, dedup.RandomMessageID())
		s.outbox.commit([]store.Message{message})
	}
	s.dropLetter(letter, order.LetterOrder, order.Verb())
	return message.Delay, nil
}

// wayOf returns the message that a redrive would publish, or direct if it would defer the letter for its consumer. The
// store is locked.
func (s *Store) wayOf(order store.RedriveOrder, letter *store.StoredLetter) (message store.Message, direct bool, refusal error) {
	if order.ToOwnTopic(*letter) && s.goesDeferred(letter) {
		return message, true, nil
	}
	if message, refusal = order.Message(*letter, s.clock.now().Sub(letter.LastAt)); refusal == nil {
		refusal = message.Validate(store.DefaultMaxMessageBytes)
	}
	return message, false, refusal
}

// reissue opens the next generation of a terminal record and releases it for the next delivery.
func (s *Store) reissue(id dedup.ClaimID, now time.Time) error {
	held := s.records[id]
	if held == nil {
		return nil
	}
	next := *held
	if err := next.Reissue(now); err != nil {
		return err
	}
	s.records[id] = &next
	return nil
}

// FindRecord returns a record without its key and answer; see [store.RecordLister].
func (s *Store) FindRecord(_ context.Context, id dedup.ClaimID) (store.RecordState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil {
		return store.RecordState{}, fmt.Errorf("find record: %w", store.ErrNoClaim)
	}
	return s.stateOf(found), nil
}

// stateOf returns the operator's view of a record. The store is locked.
func (s *Store) stateOf(one *record) store.RecordState {
	return one.State(s.calls[one.ID], s.clock.now())
}

// ListRecords returns records; see [store.RecordLister].
func (s *Store) ListRecords(_ context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	if err := which.Validate(); err != nil {
		return nil, fmt.Errorf("list records: %w", err)
	}
	at := map[store.RecordChoice]func(a, b *record) int{
		store.ChooseUnresolved: func(a, b *record) int { return a.CreatedAt.Compare(b.CreatedAt) },
		store.ChooseProcessing: func(a, b *record) int { return a.LockedUntil.Compare(b.LockedUntil) },
		store.ChooseCompleted:  func(a, b *record) int { return b.CompletedAt.Compare(a.CompletedAt) },
		store.ChooseFailed:     func(a, b *record) int { return b.CompletedAt.Compare(a.CompletedAt) },
	}
	return s.listRecords(limit, at[which.Which], func(one *record, now time.Time) bool {
		if which.Consumer != "" && one.Consumer.Name != which.Consumer {
			return false
		}
		switch which.Which {
		case store.ChooseUnresolved:
			return !one.Consumer.Shadow && one.Unresolved(now, 0)
		case store.ChooseProcessing:
			return one.Status == dedup.Processing
		case store.ChooseCompleted:
			return one.Status == dedup.Completed
		}
		return one.Status == dedup.Failed
	})
}

// ListCalled returns records for which a provider was called; see [store.RecordLister].
func (s *Store) ListCalled(_ context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	return s.listRecords(limit, func(_, _ *record) int { return 0 }, func(one *record, _ time.Time) bool {
		return bytes.Compare(one.ID[:], which.After[:]) > 0 && slices.ContainsFunc(s.callsOf(one.ID), func(made store.MadeCall) bool {
			return made.Provider == which.Provider && !made.FirstAt.Before(which.Since)
		})
	})
}

func (s *Store) listRecords(limit int, order func(a, b *record) int, chosen func(one *record, now time.Time) bool) ([]store.RecordState, error) {
	if err := rules.CheckLimit("list records", limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*record
	for _, one := range s.records {
		if chosen(one, s.clock.now()) {
			found = append(found, one)
		}
	}
	slices.SortFunc(found, func(a, b *record) int { return cmp.Or(order(a, b), bytes.Compare(a.ID[:], b.ID[:])) })
	listed := make([]store.RecordState, min(limit, len(found)))
	for i := range listed {
		listed[i] = s.stateOf(found[i])
	}
	return listed, nil
}
