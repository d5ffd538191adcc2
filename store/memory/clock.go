package memory

import (
	"context"
	"sync/atomic"
	"time"
)

// clock is the process's clock, offset by Advance. The store measures all ages with it.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

// Now returns the process's time, offset by [Store.Advance].
func (s *Store) Now(context.Context) (time.Time, error) { return s.clock.now(), nil }

// Advance moves the store's clock by d, so that tests need not wait for a lease to run out. A
// negative d moves it back.
func (s *Store) Advance(d time.Duration) { s.clock.ahead.Add(int64(d)) }
