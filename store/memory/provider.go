package memory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// callName names a call, so that its repetition is found.
type callName struct {
	claim                     dedup.ClaimID
	generation                int
	provider, step, operation string
}

func nameOf(lease store.RecordLease, made provider.Call) callName {
	return callName{lease.ClaimID, lease.Generation, made.Provider, made.Step, made.Operation}
}

// OpenCall records a call before it is made; see [store.ProviderCalls].
func (s *Store) OpenCall(ctx context.Context, lease store.RecordLease, asked provider.Call) (key string, err error) {
	if err := asked.Validate(); err != nil {
		return "", fmt.Errorf("note call: %w", err)
	}
	err = s.change(ctx, lease.ClaimID, func(r *record, now time.Time) error {
		// The lease is live as long as the record cannot be reclaimed.
		if _, err := r.Reclaim(lease.LockVersion, now, time.Second); !errors.Is(err, dedup.ErrLeaseLive) {
			return fmt.Errorf("note call: %w", dedup.ErrLeaseLost)
		}
		made := s.calls[nameOf(lease, asked)]
		if made.Entry, err = made.Open(asked, now); err != nil {
			return err
		}
		made.Provider, made.Step, made.Operation, made.Generation = asked.Provider, asked.Step, asked.Operation, lease.Generation
		made.Times++
		made.Reference = cmp.Or(made.Reference, asked.Reference)
		made.Amount = cmp.Or(asked.Amount, made.Amount)
		made.Window, made.SuccessWindow = &asked.Window, &asked.SuccessWindow
		s.calls[nameOf(lease, asked)] = made
		key = made.Key
		return nil
	})
	return key, err
}

// CloseCall records a call's outcome; see [store.ProviderCalls].
func (s *Store) CloseCall(_ context.Context, lease store.RecordLease, asked provider.Call, outcome provider.Outcome) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	made, known := s.calls[nameOf(lease, asked)]
	held := s.records[lease.ClaimID]
	if !known || outcome == provider.Rejected && (held == nil || held.LockVersion != lease.LockVersion) {
		return nil
	}
	made.Entry = made.Close(outcome)
	s.calls[nameOf(lease, asked)] = made
	return nil
}

// DismissCalls records that no call had an effect; see [store.ProviderCalls].
func (s *Store) DismissCalls(ctx context.Context, lease store.RecordLease, who, why string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("dismiss calls: %w", err)
	}
	return s.change(ctx, lease.ClaimID, func(r *record, now time.Time) error {
		if _, err := r.Extend(lease.LockVersion, now, time.Second); err != nil {
			return err
		}
		s.dismiss(lease.ClaimID, lease.Generation)
		s.note(now, lease.ClaimID, store.ResolveReopened, who, why)
		return nil
	})
}

func (s *Store) dismiss(claim dedup.ClaimID, generation int) {
	for name, made := range s.calls {
		if name.claim == claim && name.generation == generation {
			made.Entry = made.Dismiss()
			s.calls[name] = made
		}
	}
}

// Calls returns the calls of a claim; see [store.ProviderCalls].
func (s *Store) Calls(_ context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.callsOf(id), nil
}

func (s *Store) callsOf(id dedup.ClaimID) (made []store.MadeCall) {
	for name, one := range s.calls {
		if name.claim != id {
			continue
		}
		if held := s.records[id]; one.Reference == "" && held != nil {
			one.Reference = one.DerivedReference(held.consumer.Name, held.key)
		}
		one.Window, one.SuccessWindow = new(one.Window.Truncate(time.Microsecond)), new(one.SuccessWindow.Truncate(time.Microsecond))
		made = append(made, one)
	}
	slices.SortFunc(made, func(a, b store.MadeCall) int {
		return cmp.Or(a.FirstAt.Compare(b.FirstAt), cmp.Compare(a.Provider, b.Provider), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Operation, b.Operation))
	})
	return made
}
