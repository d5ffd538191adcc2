package memory

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// OpenCall records a call before it is made; see [store.ProviderCalls].
func (s *Store) OpenCall(ctx context.Context, lease store.RecordLease, asked provider.Call) (key string, err error) {
	if err := asked.Validate(); err != nil {
		return "", fmt.Errorf("note call: %w", err)
	}
	err = s.change(ctx, lease.ClaimID, func(r *record, now time.Time) (err error) {
		s.calls[r.ID], key, err = s.calls[r.ID].Open(r, lease, asked, now)
		return err
	})
	return key, err
}

// CloseCall records a call's outcome; see [store.ProviderCalls].
func (s *Store) CloseCall(_ context.Context, lease store.RecordLease, asked provider.Call, outcome provider.Outcome) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.records[lease.ClaimID]; r != nil {
		s.calls[r.ID] = s.calls[r.ID].Close(r, lease, asked, outcome)
	}
	return nil
}

// DismissCalls records that no call had an effect; see [store.ProviderCalls].
func (s *Store) DismissCalls(ctx context.Context, lease store.RecordLease, who, why string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("dismiss calls: %w", err)
	}
	return s.change(ctx, lease.ClaimID, func(r *record, _ time.Time) error {
		if err := r.CheckOwner(lease); err != nil {
			return err
		}
		s.calls[r.ID] = s.calls[r.ID].Dismiss(lease.Generation)
		s.noteResolution(lease.ClaimID, store.ResolveReopened, who, why)
		return nil
	})
}

// Calls returns the calls of a claim; see [store.ProviderCalls].
func (s *Store) Calls(_ context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.callsOf(id), nil
}

func (s *Store) callsOf(id dedup.ClaimID) []store.MadeCall {
	return s.calls[id].Listed(s.records[id])
}
