package health

import (
	"context"
	"time"
)

// recent caches the result of look. One caller refreshes it at a time, and the others wait.
type recent[T any] struct {
	every, timeout time.Duration
	look           func(ctx context.Context) T

	turn chan struct{} // guards next and last
	next time.Time
	last T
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
		r.next = time.Now().Add(r.every)
	}
	return r.last
}
