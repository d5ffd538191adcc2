package store

import "context"

// Onward is the role of a [Unit] that can begin the next one along with its COMMIT.
type Onward interface {
	// CommitAndBegin commits like Commit. Unless others are waiting for a connection, it also begins the next unit
	// and takes its claim in the same round trip. next is nil on error, or if no unit was begun for any reason; the
	// caller must then call Begin.
	CommitAndBegin(ctx context.Context, claim Claim) (next Unit, err error)
}
