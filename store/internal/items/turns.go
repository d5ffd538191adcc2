package items

import (
	"context"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// turns puts the changes of one process to one record in a row. If they raced, a handler that makes call after call would
// always be faster than its own heartbeat.
//
// Invariant: nothing rests on it. Each write has its condition.
type turns struct {
	mu   sync.Mutex
	last map[dedup.ClaimID]chan struct{} // closed when the last in the row is through
}

// longestTurn keeps a request that hangs from holding up a heartbeat.
const longestTurn = 500 * time.Millisecond

// take waits for the change before it. The caller calls done when its own is through.
func (t *turns) take(ctx context.Context, id dedup.ClaimID) (done func()) {
	own := make(chan struct{})
	t.mu.Lock()
	if t.last == nil {
		t.last = make(map[dedup.ClaimID]chan struct{})
	}
	before := t.last[id]
	t.last[id] = own
	t.mu.Unlock()
	if before != nil {
		select {
		case <-before:
		case <-time.After(longestTurn):
		case <-ctx.Done():
		}
	}
	return func() {
		close(own)
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.last[id] == own {
			delete(t.last, id)
		}
	}
}
