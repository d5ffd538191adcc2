package store

import (
	"errors"
	"time"
)

// ErrNoConsumer means that no consumer of that name has ever run on a store.
var ErrNoConsumer = errors.New("no such consumer")

// DistrustOrder declares that a consumer's claims from before a given time may be missing.
type DistrustOrder struct {
	// Consumer is its name. Required.
	Consumer string
	// Until is that time; zero means now.
	Until time.Time
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
}
