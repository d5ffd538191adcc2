package memory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
)

// flood counts the new keys of a scope in the latest minute that had any.
type flood struct {
	minute time.Time
	keys   int
}

type scopeName struct {
	consumer string
	shadow   bool
	scope    string
}

// mayTake counts a new key, unless its scope is flooded.
func (s *Store) mayTake(scope scopeName, newKeys int, now time.Time) bool {
	if newKeys == 0 {
		return true
	}
	count := s.floods[scope]
	if minute := now.Truncate(time.Minute); !count.minute.Equal(minute) {
		count = flood{minute: minute}
	}
	if count.keys >= newKeys {
		return false
	}
	count.keys++
	s.floods[scope] = count
	return true
}

// BusiestScopes returns the scopes with the most new keys; see [store.Watched].
func (s *Store) BusiestScopes(_ context.Context, limit int) ([]store.BusyScope, error) {
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list scopes: limit: %d is not from 1 to 1000", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var busy []store.BusyScope
	for scope, count := range s.floods {
		if !scope.shadow && count.minute.After(s.clock.now().Add(-time.Hour)) {
			busy = append(busy, store.BusyScope{Consumer: scope.consumer, Scope: scope.scope, Keys: count.keys})
		}
	}
	slices.SortFunc(busy, func(a, b store.BusyScope) int {
		return cmp.Or(cmp.Compare(b.Keys, a.Keys), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Scope, b.Scope))
	})
	return busy[:min(limit, len(busy))], nil
}
