package restore

import (
	"context"
	"sync"
	"time"
)

const (
	// lasts is how long a reading is used.
	lasts = time.Second
	// readTimeout ends the wait for a store that hangs.
	readTimeout = 5 * time.Second
)

// Cutoff caches the time up to which a consumer's records are distrusted. The zero Cutoff is ready, and safe for concurrent use.
type Cutoff struct {
	mu            sync.Mutex
	until         time.Time
	readAt, asked time.Time
}

// Read returns the result of read, which is at most two seconds old. read runs outside any transaction that ctx carries.
func (c *Cutoff) Read(ctx context.Context, read func(ctx context.Context) (time.Time, error)) (time.Time, error) {
	now := time.Now()
	c.mu.Lock()
	if now.Sub(c.asked) < lasts && now.Sub(c.readAt) < 2*lasts { // another caller may be reading
		defer c.mu.Unlock()
		return c.until, nil
	}
	c.asked = now
	c.mu.Unlock()

	reading, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	until, err := read(reading)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && now.After(c.readAt) {
		c.until, c.readAt = until, now
	}
	return until, err
}

// Later returns the later of two cutoffs.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
