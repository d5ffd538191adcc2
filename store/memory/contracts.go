package memory

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/oncebox/oncebox/store"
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
	if err := contract.Validate(); err != nil {
		return fmt.Errorf("save contract: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.contracts[contract.Consumer].Revision != contract.Revision-1 {
		return fmt.Errorf("save contract: %w", store.ErrConflict)
	}
	contract.Terms = bytes.Clone(contract.Terms)
	s.contracts[contract.Consumer] = contract
	return nil
}
