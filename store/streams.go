package store

import (
	"context"
	"time"
)

// Streaming is the role of a store whose database can be a broker too. It covers the streams of watermill-sql in that
// database that have Watermill's table names, and that it may read. Both methods are safe for concurrent use.
type Streaming interface {
	// Streams returns their states, sorted by name. It leaves out a table that is locked against readers.
	Streams(ctx context.Context) ([]StreamState, error)
	// ExpireStreams deletes the next chunk of the rows that are older than order.After, and that every group has read.
	// It ignores order.Part, and deletes nothing from a stream that was restored from another cluster.
	ExpireStreams(ctx context.Context, order ExpiryOrder) (Swept, error)
}

// SweepStreams is the part that [Streaming] deletes. It is not among [SweepParts].
const SweepStreams SweepPart = "streams"

// StreamState is the state of a stream. Its Name is that of its table, with the schema.
type StreamState struct {
	TableState
	// HeldBy names the open transaction behind which messages wait, and HeldFor is the age of the first of them. Both
	// are zero if none waits.
	HeldBy  string
	HeldFor time.Duration
}
