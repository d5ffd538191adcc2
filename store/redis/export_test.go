package redis

import "time"

// Advance moves the store's clock away from the server's.
func (s *Store) Advance(d time.Duration) { s.table.clock.Advance(d) }
