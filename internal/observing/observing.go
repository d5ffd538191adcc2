// Package observing is how a consumer in observe mode asks a store for a unit of work that opens only if its handler needs it.
package observing

import "context"

// Run is one run of a handler in observe mode. A store that ignores it opens the unit at once.
type Run struct {
	// OnPool keeps the statements of repositories on the pool although the handler has got its transaction, until it uses that.
	OnPool bool
	// Refused is told, from any goroutine, what Enforce would refuse. The texts of the errors are few, and hold no data.
	Refused func(why error)

	// Late is set by a store whose Begin has opened nothing. Taken then says, once the unit has ended, whether it had the claim.
	Late, Taken bool
}

// key is in the context since the released Begin has no other room, and a program's wrapper passes a context on.
type key struct{}

// With returns the context for Begin.
func With(ctx context.Context, run *Run) context.Context { return context.WithValue(ctx, key{}, run) }

// Of returns the run for which Begin is called, or nil.
func Of(ctx context.Context) *Run {
	run, _ := ctx.Value(key{}).(*Run)
	return run
}

// leasedKey is in the context since a handle of Joined gets nothing else of a leased handler.
type leasedKey struct{}

// WithLeased returns the context of a leased handler in observe mode, of which nothing may be refused.
func WithLeased(ctx context.Context) context.Context {
	return context.WithValue(ctx, leasedKey{}, true)
}

// IsLeased reports whether ctx is from [WithLeased].
func IsLeased(ctx context.Context) bool { return ctx.Value(leasedKey{}) != nil }
