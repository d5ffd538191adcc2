// Package bell broadcasts wake-up signals between the goroutines of a process.
package bell

import "sync"

// Bell wakes all its listeners. Create one with [New]; it is safe for concurrent use.
type Bell struct {
	mu      sync.Mutex
	hearing map[chan struct{}]bool
}

// New returns a bell without listeners.
func New() *Bell { return &Bell{hearing: make(map[chan struct{}]bool)} }

// Ring wakes all listeners. Rings that a listener has not received yet are coalesced into one.
func (b *Bell) Ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for one := range b.hearing {
		select {
		case one <- struct{}{}:
		default:
		}
	}
}

// Heard reports whether the bell has a listener.
func (b *Bell) Heard() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.hearing) > 0
}

// Listen returns a channel that receives rings until stop is called.
func (b *Bell) Listen() (rung <-chan struct{}, stop func()) {
	one := make(chan struct{}, 1)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hearing[one] = true
	return one, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.hearing, one)
	}
}
