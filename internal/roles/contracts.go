package roles

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// Contract returns one row of the contracts, whose Revision is 0 if it is missing. It needs the role Contracts, and lists all rows
// only if the store can't read one.
func (s *Store) Contract(ctx context.Context, name string) (store.Contract, error) {
	if _, isListed := s.Contracts.(*contractsOnce); s.Lifecycle != nil && !isListed {
		return s.Lifecycle.Contract(ctx, name)
	}
	rows, err := s.Contracts.Contracts(ctx)
	if i := slices.IndexFunc(rows, func(row store.Contract) bool { return row.Consumer == name }); i >= 0 {
		return rows[i], err
	}
	return store.Contract{Consumer: name}, err
}

// WithContractsOnce returns roles that list the contracts only once, for one look whose parts each need a record among them.
// The result is not safe for concurrent use.
func (s *Store) WithContractsOnce() *Store {
	if s.Contracts == nil {
		return s
	}
	once := *s
	once.Contracts = &contractsOnce{of: s.Contracts}
	return &once
}

type contractsOnce struct {
	of   store.Contracts
	read bool
	rows []store.Contract
	err  error
}

func (c *contractsOnce) Contracts(ctx context.Context) ([]store.Contract, error) {
	if !c.read {
		c.rows, c.err = c.of.Contracts(ctx)
		c.read = true
	}
	return slices.Clone(c.rows), c.err
}

func (c *contractsOnce) SaveContract(ctx context.Context, contract store.Contract) error {
	c.read = false
	return c.of.SaveContract(ctx, contract)
}
