package httpguard

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// The store checks NewKeys with the claim, which needs the fingerprint. That of a large body takes much memory. So once
// the store has refused a scope, the guard refuses its further new keys of that minute without a fingerprint.

// largeBody is the size in bytes above which the guard rather asks the store than parses a body in vain.
const largeBody = 64 << 10

// floods are the scopes that the store has refused in one minute of its clock.
type floods struct {
	store store.Base

	mu     sync.Mutex // guards the rest
	minute time.Time
	scopes map[string]bool
}

// note remembers a scope whose claim was sent after asked, and refused. In doubt it takes the earlier minute.
func (f *floods) note(ctx context.Context, scope string, asked time.Time) {
	ctx, cancel := untilBegun(ctx)
	defer cancel()
	now, err := f.store.Now(ctx)
	if err != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.turnTo(now.Add(-time.Since(asked)))
	f.scopes[scope] = true
}

// turnTo forgets the scopes of another minute. Its caller holds the mutex.
func (f *floods) turnTo(now time.Time) {
	if minute := now.Truncate(time.Minute); f.scopes == nil || !minute.Equal(f.minute) {
		f.minute, f.scopes = minute, make(map[string]bool)
	}
}

// has reports whether the store has refused a scope in its present minute.
func (f *floods) has(ctx context.Context, scope string) bool {
	f.mu.Lock()
	noted := f.scopes[scope]
	f.mu.Unlock()
	if !noted {
		return false
	}
	now, err := f.store.Now(ctx)
	if err != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.turnTo(now)
	return f.scopes[scope]
}

// isOneTooMany reports whether the store is known to refuse a key for NewKeys.
func (g *Guard) isOneTooMany(ctx context.Context, key dedup.Key) bool {
	ctx, cancel := untilBegun(ctx)
	defer cancel()
	if !g.floods.has(ctx, key.Scope) {
		return false
	}
	_, err := g.leased.Lookup(ctx, key)
	return errors.Is(err, consumer.ErrUnknownKey)
}
