package mongodb

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// contractDoc is in the collection meta, which every prepared database has.
type contractDoc struct {
	Consumer string `bson:"consumer"`
	Revision int64  `bson:"revision"`
	Terms    []byte `bson:"terms"`
}

// Contracts returns the contract of every consumer; see [store.Contracts].
func (s *Store) Contracts(ctx context.Context) (all []store.Contract, err error) {
	err = s.do(ctx, "list contracts", func(ctx context.Context) error {
		docs, err := findAll[contractDoc](ctx, s.c.meta, m{"terms": exists}, sorted("_id"))
		all = rules.Mapped(docs, func(one contractDoc) store.Contract { return store.Contract(one) })
		return err
	})
	return all, err
}

// SaveContract stores the next revision of a contract; see [store.Contracts].
func (s *Store) SaveContract(ctx context.Context, contract store.Contract) error {
	if err := contract.Validate(); err != nil {
		return fmt.Errorf("save contract: %w", err)
	}
	saved := false
	err := s.do(ctx, "save contract", func(ctx context.Context) error {
		if err := s.settleLocking(ctx); err != nil {
			return err
		}
		before := m{"_id": "contract " + contract.Consumer, "revision": contract.Revision - 1}
		result, err := s.c.meta.UpdateOne(ctx, before, m{"$set": contractDoc(contract)}, upsert().SetUpsert(contract.Revision == 1))
		if hasCode(err, codeDuplicateKey) {
			return nil
		}
		saved = err == nil && result.MatchedCount+result.UpsertedCount > 0
		return err
	})
	if err == nil && !saved {
		return fmt.Errorf("save contract: %w", store.ErrConflict)
	}
	return err
}
