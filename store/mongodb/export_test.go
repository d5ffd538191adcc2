package mongodb

import (
	"time"
)

// Advance moves the store's clock.
func (s *Store) Advance(d time.Duration) {
	s.clock.mu.Lock()
	defer s.clock.mu.Unlock()
	s.clock.shift += d
}
