package feedback

import (
	"context"
	"sync"
)

// Admission lets a consumer's subscription run only while the consumer is checked for its store's server. The zero value is granted,
// and so is a nil Admission. It is safe for concurrent use.
type Admission struct {
	mu      sync.Mutex    // guards the rest
	granted chan struct{} // nil while it is granted
	cutOff  func()        // nil unless a subscription runs
	left    chan struct{} // closed when that has ended
}

// IsRevoked reports whether the consumer waits for its check.
func (a *Admission) IsRevoked() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.granted != nil
}

// Revoke cuts the subscription off before it returns.
func (a *Admission) Revoke() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.granted == nil {
		a.granted = make(chan struct{})
	}
	if a.cutOff != nil {
		a.cutOff()
	}
}

// AwaitLeft returns when no subscription runs. It reports false if ctx has ended.
func (a *Admission) AwaitLeft(ctx context.Context) bool {
	a.mu.Lock()
	left := a.left
	a.mu.Unlock()
	return await(ctx, left)
}

// Grant lets the subscription open again.
func (a *Admission) Grant() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.granted != nil {
		close(a.granted)
		a.granted = nil
	}
}

// Enter waits until the subscription may open, and returns nil if ctx ends first. Revoke then calls cutOff, which must not block, until
// the subscription has called leave.
func (a *Admission) Enter(ctx context.Context, cutOff func()) (leave func()) {
	if a == nil {
		return func() {}
	}
	a.mu.Lock()
	for a.granted != nil {
		granted := a.granted
		a.mu.Unlock()
		if !await(ctx, granted) {
			return nil
		}
		a.mu.Lock()
	}
	defer a.mu.Unlock()
	left := make(chan struct{})
	a.cutOff, a.left = cutOff, left
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.cutOff = nil
		close(left)
	}
}

// await waits until a channel is closed, unless it is nil. It reports false if ctx has ended.
func await(ctx context.Context, closed <-chan struct{}) bool {
	if closed != nil {
		select {
		case <-closed:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
