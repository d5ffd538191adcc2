package mongodb

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// contractDoc is in the collection meta, which every prepared database has.
type contractDoc struct {
	Consumer string `bson:"consumer"`
	Revision int64  `bson:"revision"`
	Terms    []byte `bson:"terms"`
}

var isContract = m{"terms": exists}

// Contracts returns the contract of every consumer; see [store.Contracts].
func (s *Store) Contracts(ctx context.Context) (all []store.Contract, err error) {
	err = s.do(ctx, "list contracts", func(ctx context.Context) error {
		docs, err := findAll[contractDoc](ctx, s.c.meta, isContract, sorted("_id"))
		all = rules.Mapped(docs, func(one contractDoc) store.Contract { return store.Contract(one) })
		return err
	})
	return all, err
}

func contractID(consumer string) string { return "contract " + consumer }

// Contract returns one contract; see [store.Lifecycle].
func (s *Store) Contract(ctx context.Context, name string) (store.Contract, error) {
	found := store.Contract{Consumer: name}
	err := s.do(ctx, "read contract", func(ctx context.Context) error {
		doc, err := findOne[contractDoc](ctx, s.c.meta, m{"_id": contractID(name)})
		if doc != nil {
			found = store.Contract(*doc)
		}
		return err
	})
	return found, err
}

// SaveContract stores the next revision of a contract; see [store.Contracts].
func (s *Store) SaveContract(ctx context.Context, contract store.Contract) error {
	return s.saveContract(ctx, contract, func(save func(context.Context) error) error { return s.do(ctx, "save contract", save) })
}

// WatchContract leaves the polls to its caller; see [store.Lifecycle].
func (*Store) WatchContract(context.Context, string, int64, time.Duration) (news <-chan struct{}, stop func()) {
	return nil, func() {}
}

// SaveAudited stores the next revision of a contract, with an entry in the audit trail; see [store.Lifecycle].
func (s *Store) SaveAudited(ctx context.Context, contract store.Contract, entry store.TrailEntry) error {
	if err := rules.CheckAuthor("save contract", entry.Who, entry.Why); err != nil {
		return err
	}
	return s.saveContract(ctx, contract, func(save func(context.Context) error) error {
		return s.transact(ctx, "save contract", func(ctx context.Context, _ *work) error {
			if err := save(ctx); err != nil {
				return err
			}
			return s.note(ctx, trailDoc{About: store.AboutClaim, Consumer: entry.Consumer, Verb: entry.Verb, Who: entry.Who, Why: entry.Why})
		})
	})
}

// errOutdated is no conflict of transactions, which would be tried again.
var errOutdated = errors.New("the contract has another revision")

func (s *Store) saveContract(ctx context.Context, contract store.Contract, within func(save func(context.Context) error) error) error {
	if err := contract.Validate(); err != nil {
		return fmt.Errorf("save contract: %w", err)
	}
	outdated := false
	err := within(func(ctx context.Context) error {
		before := m{"_id": contractID(contract.Consumer), "revision": contract.Revision - 1}
		result, err := s.c.meta.UpdateOne(ctx, before, m{"$set": contractDoc(contract)}, upsert().SetUpsert(contract.Revision == 1))
		if outdated = hasCode(err, codeDuplicateKey) || err == nil && result.MatchedCount+result.UpsertedCount == 0; outdated {
			return errOutdated
		}
		return err
	})
	if outdated {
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
