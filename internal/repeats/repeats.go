// Package repeats counts failures that are only a message's fault if they keep happening to it.
package repeats

import (
	"sync"
	"sync/atomic"
)

// most bounds the keys that are remembered. Beyond it all are forgotten, which only delays the verdicts.
const most = 4096

// Counts holds a number for each key. The zero value is ready, and safe for concurrent use.
type Counts[K comparable] struct {
	some atomic.Bool // spares healthy messages the mutex

	mu     sync.Mutex
	counts map[K]int
}

// Add remembers key, adds n to its number and returns the sum.
func (c *Counts[K]) Add(key K, n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.counts[key]; c.counts == nil || !known && len(c.counts) >= most {
		c.counts = make(map[K]int)
	}
	c.counts[key] += n
	c.some.Store(true)
	return c.counts[key]
}

// Has reports whether key is remembered.
func (c *Counts[K]) Has(key K) bool {
	if !c.some.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_, has := c.counts[key]
	return has
}

// Forget drops key.
func (c *Counts[K]) Forget(key K) {
	if !c.some.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.counts, key)
	c.some.Store(len(c.counts) > 0)
}
