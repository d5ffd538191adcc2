package store

import (
	"context"
	"fmt"
	"time"
)

// Expiring is an optional role of a store that deletes content after a time that the caller sets.
type Expiring interface {
	// Expire deletes the next chunk of a part. It never deletes a message that is unpublished, parked, delayed or
	// deferred. Errors: [ErrNoRights], and [ErrRestored] if it can't tell which messages are published.
	Expire(ctx context.Context, order ExpiryOrder) (Expired, error)
}

// The parts that [Expiring] deletes. They are not among [SweepParts].
const (
	// SweepPublished: outbox messages that are published. Younger ones may go with them.
	SweepPublished SweepPart = "published"
	// SweepLetters: dead letters, by the time they were last stored. They go as by [Repairs].DropLetter, so the
	// messages behind a letter that holds its key go on. A letter stays while its outcome is unknown.
	SweepLetters SweepPart = "letters"
	// SweepAudit: entries of the audit trail. That of a dropped letter stays as long as the claims of its time, since
	// it keeps a redelivery from storing the letter again.
	SweepAudit SweepPart = "audit"
)

// ExpiryOrder is a request to delete one chunk of what is old.
type ExpiryOrder struct {
	// Part is [SweepPublished], [SweepLetters] or [SweepAudit]. Required.
	Part SweepPart
	// After is the age from which rows go. It must be positive, but may be zero for published messages.
	After time.Duration
	// Clock is as in [SweepOrder]. Published messages go by the store's clock alone.
	Clock time.Time
	// Dry only counts what would be deleted.
	Dry bool
}

// Validate reports the first invalid field.
func (o ExpiryOrder) Validate() error {
	switch {
	case o.Part != SweepPublished && o.Part != SweepLetters && o.Part != SweepAudit:
		return fmt.Errorf("Part: unknown value of %d bytes", len(o.Part))
	case o.After < 0, o.After == 0 && o.Part != SweepPublished:
		return fmt.Errorf("After: %v is not positive", o.After)
	}
	return nil
}

// Drop returns the author and reason with which an expired letter is recorded in the trail.
func (o ExpiryOrder) Drop() LetterOrder {
	return LetterOrder{Who: "sweeper", Why: "older than " + o.After.String()}
}

// Expired is the result of [Expiring.Expire].
type Expired struct {
	Swept
	// Next is how long no published message will be due, or 0 if some are due and can't go yet.
	Next time.Duration
}
