package store

import "context"

// Probing is the role of a store that can check its health even while all its connections are in use.
type Probing interface {
	// Probe returns nil if the store answers and has its tables. Its errors are those of [Watched].Reports.
	Probe(ctx context.Context) error
}
