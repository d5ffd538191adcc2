package mongodb

import (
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

// locksAll reports whether keys are locked without LockKey.
func (s *Store) locksAll() bool { return s.config.Locking != LockAsked }

// withWayOut names the setting in a conflict on a key that no message has asked to lock.
func (w *work) withWayOut(conflict error) error {
	if !w.s.locksAll() || slices.ContainsFunc(w.sent, func(one pending) bool { return one.lockKey }) {
		return conflict
	}
	return fmt.Errorf("%w (another transaction has this ordering key: retry, or set Config.Locking to mongodb.LockAsked)", conflict)
}
