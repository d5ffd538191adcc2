package mongodb

import (
	"context"
	"errors"
	"slices"

	"go.mongodb.org/mongo-driver/v2/mongo"
)

// The consumers and sagas that have run under v0.3.0 have other keys than later ones. That release stores no contracts, so
// Prepare marks them with one. The layout's Locking shows whether that is still to do:
//
//	empty       v0.3.0 or v0.4.0 has prepared the database, and only its content tells which
//	LockAsked   it has come from v0.3.0; a release up to v0.7.0 has made the marks if there is any contract
//	LockAll     nothing is to do
//
// Invariant: no consumer registers or runs while marks are due. It would get the wrong keys.

// markTerms is the contract of a consumer or saga that has run under v0.3.0.
const markTerms = `{"reading":"lenient"}`

// awaitsMarks reports whether Prepare has yet to look for consumers to mark.
func (s *Store) awaitsMarks(ctx context.Context, layout layoutDoc) (bool, error) {
	if layout.Locking != LockAsked {
		return layout.Locking == "", nil
	}
	contract, err := findOne[struct{}](ctx, s.c.meta, isContract)
	return contract == nil, err
}

// vetMarks refuses a database in which marks may be due.
func (s *Store) vetMarks(ctx context.Context, layout layoutDoc) error {
	if awaits, err := s.awaitsMarks(ctx, layout); err != nil || !awaits {
		return err
	}
	return s.incomplete("the upgrade from an earlier release")
}

// markConsumers stores the marks that are due, and notes that in the layout, in one transaction.
//
// Invariant: it comes before the missing collections are made, since one of them is a sign.
func (s *Store) markConsumers(ctx context.Context, layout layoutDoc, missing []string) error {
	if awaits, err := s.awaitsMarks(ctx, layout); err != nil || !awaits {
		return err
	}
	names, err := s.namesToMark(ctx, layout, missing)
	if err != nil {
		return err
	}
	return only(mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (any, error) {
		unfinished := m{"_id": layoutID["_id"], "locking": m{"$ne": LockAll}}
		result, err := s.c.meta.UpdateOne(ctx, unfinished, m{"$set": m{"locking": LockAll}})
		if err != nil || result.MatchedCount == 0 { // another process was faster, so some of the names may be new
			return result, err
		}
		for _, name := range names {
			mark := m{"$setOnInsert": contractDoc{name, 1, []byte(markTerms)}}
			if _, err := s.c.meta.UpdateOne(ctx, m{"_id": contractID(name)}, mark, upsert()); err != nil {
				return result, err
			}
		}
		return result, nil
	}, transactionOptions))
}

// namesToMark returns the registered consumers and sagas, unless the database shows a sign of v0.4.0: a collection, a contract
// or a heartbeat that v0.3.0 never makes.
func (s *Store) namesToMark(ctx context.Context, layout layoutDoc, missing []string) (names []string, err error) {
	if layout.Locking == "" {
		contracts, ofContracts := s.c.meta.CountDocuments(ctx, isContract)
		processes, ofProcesses := s.c.processes.CountDocuments(ctx, m{"user": exists})
		if err := errors.Join(ofContracts, ofProcesses); err != nil || contracts+processes > 0 || !slices.Contains(missing, s.c.stale.Name()) {
			return nil, err
		}
	}
	registered, err := s.consumers(ctx)
	for _, one := range registered {
		names = append(names, one.Name)
	}
	return names, err
}
