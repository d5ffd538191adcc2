package store

import (
	"context"
	"errors"
	"time"
)

// Staleness is the role of a [Versioned] store in which operators see stale messages, and reset versions. Messages that
// are not stale don't use it. All methods are safe for concurrent use. Their errors include [ErrNoTables] and [ErrNoRights].
type Staleness interface {
	// NoteStale counts a stale message for its Entity, unless the one before had the same Version. The count begins again
	// once a higher version has been applied. A claim that is not below the applied version changes nothing.
	NoteStale(ctx context.Context, claim Claim) error

	// StaleEntities returns up to limit (1 to 1000) entities that have had stale messages since their version last rose,
	// the latest first.
	StaleEntities(ctx context.Context, which StaleQuery, limit int) ([]StaleEntity, error)

	// ResetVersions forgets the applied versions of the chosen entities, so that the next message of each runs whatever its
	// version. It returns how many it has found, and records a change in the audit trail, with the entity as ClaimID.
	ResetVersions(ctx context.Context, order VersionOrder) (count int64, err error)
}

// StaleEntity is an entity whose latest messages were all stale.
type StaleEntity struct {
	// Consumer is the consumer's name, and Entity is as in [Claim].
	Consumer string
	Entity   [16]byte
	// Applied is the entity's version, and Version that of its latest message.
	Applied, Version int64
	// Messages counts the stale messages. FirstAt and LastAt are their times, by the store's clock.
	Messages        int64
	FirstAt, LastAt time.Time
}

// StaleQuery selects stale entities. Empty fields select all.
type StaleQuery struct {
	// Consumer is their consumer's name.
	Consumer string
	// Messages is their least count, Lasting the least time from FirstAt to LastAt, and Since the earliest LastAt.
	Messages int64
	Lasting  time.Duration
	Since    time.Time
}

// VersionOrder chooses entities whose versions are reset.
type VersionOrder struct {
	// Consumer is their consumer's name. Required.
	Consumer string
	// Entity chooses one entity, and All all of the consumer. Exactly one of them is required.
	Entity [16]byte
	All    bool
	// Who and Why are as in [Order]. Required, unless Dry is set.
	Who, Why string
	// Dry only counts.
	Dry bool
}

// Validate checks the required fields.
func (o VersionOrder) Validate() error {
	switch {
	case o.Consumer == "" || o.All == (o.Entity != [16]byte{}):
		return errors.New("a reset needs a Consumer, and either an Entity or All")
	case o.Dry:
		return nil
	}
	return Order{Who: o.Who, Why: o.Why}.Validate()
}

// VerbResetVersions is the verb of [Staleness].ResetVersions in the audit trail.
const VerbResetVersions = "reset versions"
