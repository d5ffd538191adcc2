// Package deadline bounds many short operations with few timers, and has the sleep that ends with its context.
//
// A context with a timeout of its own costs a timer, and setting one that is earlier than
// all others wakes a thread: a tenth of the processor time of a message that is handled in
// a fraction of a millisecond. Operations that begin within one sixteenth of the timeout
// share a context here, so they end up to that much later than asked.
package deadline

import (
	"context"
	"sync"
	"time"
)

// grains is how many contexts live at once.
const grains = 16

// Shared hands out contexts that end after one timeout.
type Shared struct {
	timeout time.Duration
	cause   error

	mu      sync.Mutex
	current context.Context
	renewAt time.Time
}

// New returns a Shared whose contexts end with cause after timeout, or up to a sixteenth later.
func New(timeout time.Duration, cause error) *Shared {
	return &Shared{timeout: timeout, cause: cause}
}

// Within returns a context that ends after the timeout. It has parent's values, but ignores its cancellation.
func (s *Shared) Within(parent context.Context) context.Context {
	return bounded{s.shared(time.Now()), parent}
}

func (s *Shared) shared(now time.Time) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !now.Before(s.renewAt) {
		grain := s.timeout / grains
		s.renewAt = now.Add(grain)
		var release context.CancelFunc
		s.current, release = context.WithTimeoutCause(context.Background(), s.timeout+grain, s.cause)
		context.AfterFunc(s.current, release) // use yours
	}
	return s.current
}

// Cause is [context.Cause], except that it waits for the end of a context whose deadline has passed. A driver that gives the deadline to
// its socket may fail before the context's timer has fired.
func Cause(ctx context.Context) error {
	if at, has := ctx.Deadline(); has && !time.Now().Before(at) {
		<-ctx.Done()
	}
	return context.Cause(ctx)
}

// EndingWith returns a context that ends with the first, and has the values of the second.
func EndingWith(ends, values context.Context) context.Context { return bounded{ends, values} }

// bounded ends with one context and has the values of another.
type bounded struct {
	context.Context
	values context.Context
}

// Value checks the deadline context first. Its only value is the one by which package context recognises its own types.
func (b bounded) Value(key any) any {
	if value := b.Context.Value(key); value != nil {
		return value
	}
	return b.values.Value(key)
}
