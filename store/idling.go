package store

import (
	"context"
	"time"
)

// Idling is the role of a store in which the idle parts of a process share one poll. Each method closes news when the
// caller may have work, or the store fails. It looks first after every, and then at least that often, until stop is called.
// If news is nil, the caller must poll. Both methods return at once, and are safe for concurrent use.
type Idling interface {
	// WatchOutbox watches for messages beyond an opening, for delayed ones that fall due, and for another server.
	WatchOutbox(ctx context.Context, beyond Opening, every time.Duration) (news <-chan struct{}, stop func())
	// WatchDeferred watches for any deferred message of the retrier's consumer.
	WatchDeferred(ctx context.Context, of Retrier, every time.Duration) (news <-chan struct{}, stop func())
}
