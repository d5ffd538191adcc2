// Package idle is how a runner of sagas joins the shared poll of its process, on a store that has one.
package idle

import (
	"context"
	"time"
)

// Handle is embedded in a store, and users see no method for it.
type Handle struct {
	owner Holder
	wait  Wait
}

// Wait returns when an instance of the sagas may be due, when rung rings or when ctx ends. It looks first after every, and then
// at least that often. sagas has the newest version for each name. It reports false at once if the caller must poll.
type Wait func(ctx context.Context, sagas map[string]int, suspect bool, every time.Duration, rung <-chan struct{}) bool

// Holder is whatever embeds a [Handle].
type Holder interface{ idleHandle() *Handle }

func (h *Handle) idleHandle() *Handle { return h }

// HandleOf returns the handle for a store, which is a pointer.
func HandleOf(owner Holder, wait Wait) Handle { return Handle{owner, wait} }

// WaitOf returns nil if of is nil, or a program's wrapper around a store. The wrapper may have a TakeSagas of its own.
func WaitOf(of Holder) Wait {
	if of == nil || of.idleHandle().owner != of {
		return nil
	}
	return of.idleHandle().wait
}
