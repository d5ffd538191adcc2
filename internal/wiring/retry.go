package wiring

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
)

// Retried is a context that counts how often Watermill's Retry middleware runs a handler with it. Retry calls Done before
// each run (message/router/middleware/retry.go); see [SeesRetry].
type Retried struct {
	context.Context //nolint:containedctx // it is that context
	// Runs stays 0 without such a middleware.
	Runs atomic.Int32
	// Transaction is that of the runs, or nil if it can't tell whether it was used.
	Transaction interface{ Used() bool }
	// Tainted is set if a run may have begun on what a failed one has left in the transaction.
	Tainted atomic.Bool
	// Deduplicated is set if Watermill's Deduplicator has looked at the message. It derives a context with a timeout, which calls Deadline.
	Deduplicated atomic.Bool
}

// Deadline is that of the inner context.
func (r *Retried) Deadline() (time.Time, bool) {
	if IsCalledFrom("(*Deduplicator).IsDuplicate") {
		r.Deduplicated.Store(true)
	}
	return r.Context.Deadline()
}

// Done is that of the inner context.
func (r *Retried) Done() <-chan struct{} {
	if _, file, _, _ := runtime.Caller(1); file == watermill+retry && r.Runs.Add(1) > 1 && (r.Transaction == nil || r.Transaction.Used()) {
		r.Tainted.Store(true)
	}
	return r.Context.Done()
}

// SeesRetry reports whether a [Retried] counts the runs of the Watermill that the program links. It tries that once.
var SeesRetry = sync.OnceValue(func() bool {
	counting, msg := &Retried{Context: context.Background()}, message.NewMessage("", nil)
	msg.SetContext(counting)
	_, _ = middleware.Retry{}.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(msg) // it can't fail
	return counting.Runs.Load() == 1
})
