package memory

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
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

var errAtWork = fmt.Errorf("%w: it is in progress", store.ErrClaimTaken)

// ForgetClaim removes a claim; see [store.Repairs].
func (s *Store) ForgetClaim(_ context.Context, order store.ClaimOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("forget claim: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, letter := range s.letters {
		if letter.ClaimID == order.ClaimID && letter.Class != dedup.ClassKeyReused {
			return fmt.Errorf("forget claim: %w: a dead letter stands for it; redrive or drop that", store.ErrClaimTaken)
		}
	}
	found := s.foundClaim(order.ClaimID)
	switch {
	case found == nil && s.claims[order.ClaimID] != nil, found != nil && s.claims[order.ClaimID].relying > 0:
		return fmt.Errorf("forget claim: %w", errAtWork)
	case found == nil:
		return fmt.Errorf("forget claim: %w", store.ErrNoClaim)
	case found.Forgettable() != nil:
		return fmt.Errorf("forget claim: %w", found.Forgettable())
	}
	s.freeClaim(order.ClaimID)
	s.noteRepair(store.RepairEntry{Consumer: found.Consumer, ClaimID: order.ClaimID, Verb: store.VerbForget, Who: order.Who, Why: order.Why})
	return nil
}

// freeClaim removes a claim, with the count of its failed runs. The store is locked.
func (s *Store) freeClaim(id dedup.ClaimID) {
	delete(s.claims, id)
	delete(s.attempts, id)
}

// noteRepair records a change. The store is locked.
func (s *Store) noteRepair(entry store.RepairEntry) {
	entry.At = s.clock.now()
	s.repairs = append(s.repairs, entry)
}

// Repaired returns the latest changes; see [store.Repairs].
func (s *Store) Repaired(_ context.Context, limit int) ([]store.RepairEntry, error) {
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list repairs: limit: %d is not from 1 to 1000", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := slices.Clone(s.repairs)
	slices.Reverse(entries)
	return entries[:min(limit, len(entries))], nil
}
