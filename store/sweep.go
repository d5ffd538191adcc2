package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Sweeping is the role of a store that deletes data past its retention. All methods are safe for concurrent use.
type Sweeping interface {
	Forgetting

	// Sweep sweeps the next chunk of a part in short transactions, and saves its position for the next sweeper. The
	// package documentation specifies what is deleted and what must be kept.
	Sweep(ctx context.Context, order SweepOrder) (Swept, error)
}

// SweepPart is a part of a store that is swept separately.
type SweepPart string

// The parts of a store, in the order in which they are swept.
const (
	// SweepClaims: claims of the transactional path without a stable time.
	SweepClaims SweepPart = "claims"
	// SweepDays: claims with a stable time, a day at a time.
	SweepDays SweepPart = "days"
	// SweepRecords: records of the leased path, with their provider keys.
	SweepRecords SweepPart = "records"
	// SweepAnswers: answers that are kept for a shorter time than their records.
	SweepAnswers SweepPart = "answers"
	// SweepSagas: instances that have ended, with their logs.
	SweepSagas SweepPart = "sagas"
	// SweepRemains: counts of failed runs, of new keys, and reports that are out of date.
	SweepRemains SweepPart = "remains"
)

// SweepParts are all parts, in the order in which they are swept.
func SweepParts() []SweepPart {
	return []SweepPart{SweepClaims, SweepDays, SweepRecords, SweepAnswers, SweepSagas, SweepRemains}
}

// SweepOrder is a request to sweep one chunk.
type SweepOrder struct {
	// Part is what to sweep. Required.
	Part SweepPart
	// Rows is roughly how many rows to examine, from 1 to 10,000,000. Required.
	Rows int
	// Outage is how long a consumer may be down or lagging without losing claims that its backlog needs. It must not
	// be negative.
	Outage time.Duration
	// Tombstones is how long an expired record is kept without its answer, so that its key is
	// refused as expired instead of being taken for a new one. Not negative.
	Tombstones time.Duration
	// Clock is the caller's current time. Data must have expired by both this clock and the server's, so one wrong
	// clock does no harm. If zero, only the server's is used.
	Clock time.Time
	// Spare names consumers, one on each line, whose cutoff stays where it is however long they are down; see [Lifecycle].
	Spare string
	// Dry only counts what would be deleted.
	Dry bool
}

// Validate reports the first invalid field.
func (o SweepOrder) Validate() error {
	const most = 10_000_000
	switch {
	case o.Rows < 1 || o.Rows > most:
		return fmt.Errorf("Rows: %d is not from 1 to %d", o.Rows, most)
	case o.Outage < 0:
		return fmt.Errorf("Outage: %v is negative", o.Outage)
	case o.Tombstones < 0:
		return fmt.Errorf("Tombstones: %v is negative", o.Tombstones)
	}
	for _, known := range SweepParts() {
		if o.Part == known {
			return nil
		}
	}
	return fmt.Errorf("Part: unknown value of %d bytes", len(o.Part))
}

// Swept is the result of sweeping one chunk.
type Swept struct {
	// Removed is how many rows were deleted, or would be.
	Removed int64
	// Done reports whether the pass over the part is complete. The next call starts a new pass.
	Done bool
	// Busy means that nothing was done, because another sweeper has the part or the sweep yielded to a lock.
	Busy bool
}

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
	// For moves that time ahead, for intents that return without their age, such as the retries of HTTP clients. Optional.
	For time.Duration
	// Lost accepts a consumer that the store does not know, because it is newer than the backup or Redis was flushed.
	// On Postgres it gets the namespace of the newest consumer, and the role needs INSERT on the table consumer.
	Lost bool
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
}
