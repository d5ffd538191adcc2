package health

import (
	"context"
	"sync/atomic"
	"time"
)

// recent caches the result of look. One caller refreshes it at a time, and the others wait.
type recent[T any] struct {
	every, timeout time.Duration
	look           func(ctx context.Context) T

	turn chan struct{} // guards next and last
	next time.Time
	last T

	latest  atomic.Pointer[T] // is last, without a turn
	glanced atomic.Int64      // when glance has last begun a refresh, in Unix nanoseconds
}

// glanceEvery bounds the cost of frequent probes, and glanceFor their delay.
const glanceEvery, glanceFor = 30 * time.Second, 150 * time.Millisecond

// glance is get for a caller that can't wait. It returns the latest result, which is zero at first.
func (r *recent[T]) glance(ctx context.Context) (found T) {
	if now, last := time.Now().UnixNano(), r.glanced.Load(); now-last >= int64(glanceEvery) && r.glanced.CompareAndSwap(last, now) {
		waiting, done := context.WithTimeout(ctx, glanceFor)
		go func() { defer done(); r.get(ctx) }() // it ends within the timeout
		<-waiting.Done()
	}
	if latest := r.latest.Load(); latest != nil {
		found = *latest
	}
	return found
}

func newRecent[T any](config Config, look func(ctx context.Context) T) *recent[T] {
	return &recent[T]{every: config.Every, timeout: config.Timeout, look: look, turn: make(chan struct{}, 1)}
}

// get returns the result, refreshing it if it is stale. Cancelling ctx does not stop the refresh, which is shared.
func (r *recent[T]) get(ctx context.Context) T {
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	if now := time.Now(); !now.Before(r.next) {
		looking, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout)
		defer cancel()
		r.last = r.look(looking)
		r.latest.Store(new(r.last))
		r.next = time.Now().Add(r.every)
	}
	return r.last
}
