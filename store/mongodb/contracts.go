package mongodb

import (
	"context"
	"encoding/hex"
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
		docs, err := s.contracts(ctx)
		all = rules.Mapped(docs, func(one contractDoc) store.Contract { return store.Contract(one) })
		return err
	})
	return all, err
}

// lenientTerms say that a consumer keeps the rules of release a31056e4.
const lenientTerms = `{"reading":"lenient"}`

// contracts reads the contracts. If there is none and the database has come from release a31056e4, as its default locking
// shows, it first notes that the registered consumers and sagas are lenient.
func (s *Store) contracts(ctx context.Context) ([]contractDoc, error) {
	read := func() ([]contractDoc, error) {
		return findAll[contractDoc](ctx, s.c.meta, m{"terms": exists}, sorted("_id"))
	}
	if docs, err := read(); err != nil || len(docs) > 0 {
		return docs, err
	}
	if locking, err := s.lockingOfDatabase(ctx); err != nil || locking != LockAsked {
		return nil, err
	}
	registered, err := s.consumers(ctx)
	if err != nil {
		return nil, err
	}
	for _, one := range registered {
		_, err := s.c.meta.UpdateOne(ctx, m{"_id": contractID(one.Name)}, m{"$setOnInsert": contractDoc{one.Name, 1, []byte(lenientTerms)}}, upsert())
		if err != nil && !hasCode(err, codeDuplicateKey) && !isDenied(err) { // a reader leaves it to the services
			return nil, err
		}
	}
	return read()
}

func contractID(consumer string) string { return "contract " + consumer }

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
		before := m{"_id": contractID(contract.Consumer), "revision": contract.Revision - 1}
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

// Home returns a text that all members of a replica set share, and a restored dump does not. A service notices a restore by it.
func (s *Store) Home(ctx context.Context) (home string, err error) {
	err = s.do(ctx, "identify the database", func(ctx context.Context) error {
		found, err := s.c.meta.Database().ListCollectionSpecifications(ctx, m{"name": s.c.meta.Name()})
		if err == nil && len(found) == 1 && found[0].UUID != nil {
			home = hex.EncodeToString(found[0].UUID.Data)
		}
		return err
	})
	return home, err
}
