package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Locking says which ordering keys a transaction locks; see [Config].
type Locking string

const (
	// LockAll locks the key of every message without a delay. Of two overlapping transactions with one key, the second
	// fails with an error that WithTransaction retries.
	LockAll Locking = "all"
	// LockAsked locks a key only for a message with LockKey. Other overlapping transactions all commit, and keep their
	// order only if they change a common document first.
	LockAsked Locking = "asked"
)

// locksAll reports whether keys are locked without LockKey. Its caller has called settleLocking.
func (s *Store) locksAll() bool {
	found := s.locking.Load()
	return found == nil || *found == LockAll
}

// settleLocking finds out which keys to lock, unless that is known.
//
// Invariant: it comes before the store leaves one of the signs that hasLockedAll looks for.
func (s *Store) settleLocking(ctx context.Context) error {
	if s.locking.Load() != nil {
		return nil
	}
	return s.outside(ctx, func(ctx context.Context) error {
		found, err := s.lockingOfDatabase(ctx)
		if err != nil {
			return err
		}
		if s.config.Locking != "" {
			found = s.config.Locking
		}
		if s.locking.CompareAndSwap(nil, &found) && found == LockAsked && s.config.Locking == "" {
			s.config.Logger.WarnContext(ctx, "ordering keys are locked only for LockKey, since this database has run without other locks",
				"risk", "overlapping transactions with one key can publish out of order, unless they change a common document first",
				"next", "set Config.Locking to mongodb.LockAll if your own transactions retry conflicts, or to mongodb.LockAsked")
		}
		return nil
	})
}

// lockingOfDatabase returns what the layout says. It completes one that a31056e4 or e0af4f26 has made, which say nothing.
func (s *Store) lockingOfDatabase(ctx context.Context) (Locking, error) {
	layout, err := findOne[layoutDoc](ctx, s.c.meta, layoutID)
	switch {
	case err != nil, layout == nil:
		return LockAll, err
	case layout.Locking != "":
		return layout.Locking, nil
	}
	found := LockAsked
	if has, err := s.hasLockedAll(ctx); err != nil {
		return "", err
	} else if has {
		found = LockAll
	}
	// Another process may have been faster, and have left its own signs since.
	first := []m{{"$set": m{"locking": m{"$ifNull": []any{"$locking", found}}}}}
	_, err = s.c.meta.UpdateOne(ctx, layoutID, first)
	if isDenied(err) {
		return found, nil
	} else if err != nil {
		return "", err
	}
	if layout, err = findOne[layoutDoc](ctx, s.c.meta, layoutID); layout == nil {
		return found, err
	}
	return layout.Locking, nil
}

// hasLockedAll reports whether the database shows a sign of e0af4f26, which locks all keys: a collection, a contract or a
// heartbeat that a31056e4 never makes.
func (s *Store) hasLockedAll(ctx context.Context) (bool, error) {
	missing, err := s.missingCollections(ctx)
	if err != nil || !slices.Contains(missing, s.c.stale.Name()) {
		return true, err
	}
	contracts, ofContracts := s.c.meta.CountDocuments(ctx, m{"terms": exists})
	processes, ofProcesses := s.c.processes.CountDocuments(ctx, m{"user": exists})
	if isDenied(ofProcesses) {
		ofProcesses = nil
	}
	return contracts+processes > 0, errors.Join(ofContracts, ofProcesses)
}

// withWayOut names the setting in a conflict on a key that no message has asked to lock.
func (w *work) withWayOut(conflict error) error {
	if !w.s.locksAll() || slices.ContainsFunc(w.sent, func(one pending) bool { return one.lockKey }) {
		return conflict
	}
	return fmt.Errorf("%w (another transaction has this ordering key: retry, or set Config.Locking to mongodb.LockAsked)", conflict)
}
