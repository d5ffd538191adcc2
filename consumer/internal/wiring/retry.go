package wiring

import (
	"context"
	"runtime"
	"sync/atomic"
)

// Retried is a context that counts how often Watermill's Retry middleware runs a handler with it. Retry calls Done before
// each run (message/router/middleware/retry.go); a test fails if that changes.
type Retried struct {
	context.Context //nolint:containedctx // it is that context
	// Runs stays 0 without such a middleware.
	Runs atomic.Int32
}

// Done is that of the inner context.
func (r *Retried) Done() <-chan struct{} {
	if _, file, _, _ := runtime.Caller(1); file == watermill+retry {
		r.Runs.Add(1)
	}
	return r.Context.Done()
}
