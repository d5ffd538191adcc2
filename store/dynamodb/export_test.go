package dynamodb

import "time"

// Advance moves the store's clock away from the server's.
func (s *Store) Advance(d time.Duration) { s.table.clock.Advance(d) }

// UntilCreated is an option of a waiter.
var UntilCreated = untilCreated
