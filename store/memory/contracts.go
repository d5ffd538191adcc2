package memory

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var _ store.Contracts = (*Store)(nil)

// Contracts returns the contract of every consumer; see [store.Contracts].
func (s *Store) Contracts(context.Context) (all []store.Contract, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.contracts)) {
		one := s.contracts[name]
		one.Terms = bytes.Clone(one.Terms)
		all = append(all, one)
	}
	return all, nil
}

// SaveContract stores the next revision of a contract; see [store.Contracts].
func (s *Store) SaveContract(_ context.Context, contract store.Contract) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveContract(contract)
}

func (s *Store) saveContract(contract store.Contract) error {
	if err := contract.Validate(); err != nil {
		return fmt.Errorf("save contract: %w", err)
	}
	if s.contracts[contract.Consumer].Revision != contract.Revision-1 {
		return fmt.Errorf("save contract: %w", store.ErrConflict)
	}
	contract.Terms = bytes.Clone(contract.Terms)
	s.contracts[contract.Consumer] = contract
	s.watches.wake()
	return nil
}

var _ store.Lifecycle = (*Store)(nil)

// Contract returns one contract; see [store.Lifecycle].
func (s *Store) Contract(_ context.Context, name string) (store.Contract, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return store.Contract{Consumer: name, Revision: s.contracts[name].Revision, Terms: bytes.Clone(s.contracts[name].Terms)}, nil
}

// SaveAudited stores the next revision of a contract, with an entry in the audit trail; see [store.Lifecycle].
func (s *Store) SaveAudited(_ context.Context, contract store.Contract, entry store.TrailEntry) error {
	if err := rules.CheckAuthor("save contract", entry.Who, entry.Why); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.saveContract(contract)
	if err == nil {
		s.noteRepair(store.TrailEntry{Consumer: entry.Consumer, Verb: entry.Verb, Who: entry.Who, Why: entry.Why})
	}
	return err
}

// PeekClaim reads a claim that has committed; see [store.Lifecycle].
func (s *Store) PeekClaim(ctx context.Context, asked store.Claim) (held *store.Held, forgotten time.Time, err error) {
	if _, err := TxFrom(ctx); err != nil {
		return nil, forgotten, err
	}
	s.mu.Lock()
	if found := s.claims[asked.ID]; found != nil && found.record.Status.Terminal() {
		held = &store.Held{Record: found.record, Now: s.clock.now()}
	} else if s.isDeferred(asked.ID) {
		held = &store.Held{Record: dedup.InFlight(), Now: s.clock.now()}
	}
	s.mu.Unlock()
	forgotten, err = s.Forgotten(ctx, asked.Consumer)
	return held, forgotten, err
}
