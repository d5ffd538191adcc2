package store

import (
	"context"
	"errors"
	"time"
)

// ErrNoConsumer means that no consumer of that name has ever run on a store.
var ErrNoConsumer = errors.New("no such consumer")

// Distrusting is the role of a store that can tell distrusted claims from swept ones. A consumer whose policy
// runs messages after a sweep needs it to obey [Repairs].Distrust.
type Distrusting interface {
	// Distrusted returns the time up to which the consumer's claims are distrusted; zero if none are. In the context
	// of a [Unit] it reads the latest committed value.
	Distrusted(ctx context.Context, consumer Consumer) (time.Time, error)
}

// DistrustOrder declares that a consumer's claims from before a given time may be missing.
type DistrustOrder struct {
	// Consumer is its name. Required.
	Consumer string
	// Until is that time; zero means now.
	Until time.Time
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
}
