package store

import (
	"fmt"
	"time"
)

// Forestalled is the failure reason of a record whose compensation arrived before it ran. Its intent must never run.
const Forestalled = "forestalled: its undoing came first"

var errUndone = fmt.Errorf("%w: it was undone since, and would not be undone a second time", ErrClaimTaken)

// Forgettable returns nil if the intent may run again once its claim is gone, else [ErrClaimTaken].
func (c FoundClaim) Forgettable() error {
	if c.Undone {
		return errUndone
	}
	return nil
}

// Standing is what a store knows of a dead letter's intent.
type Standing struct {
	// Claim is its claim on the transactional path; nil for none.
	Claim *FoundClaim
	// Record is its record on the leased path; nil for none. Calls are those that were made for it.
	Record *HeldRecord
	Calls  []MadeCall
	// Forgotten is the result of [Sweeping].Forgotten for the consumer.
	Forgotten time.Time
}

// Holds returns [ErrChanged] unless the letter and its prospect match the order's Until and Expect.
func (o LetterOrder) Holds(letter StoredLetter, prospect Prospect) error {
	switch {
	case !o.Until.IsZero() && letter.LastAt.After(o.Until):
		return fmt.Errorf("%w: its message has failed again", ErrChanged)
	case o.Expect == "", o.Expect == prospect, o.Expect == Unsendable && prospect.Sent():
		return nil
	}
	return fmt.Errorf("%w: its forecast is %s now", ErrChanged, prospect)
}

// Allows returns nil if the letter's intent may run again, and otherwise [ErrClaimTaken], [ErrKeyTaken] or
// [ErrChanged]. After nil, the store must remove the claim, and open and release the next generation of a terminal
// record, so that the next delivery runs it.
func (o RedriveOrder) Allows(letter StoredLetter, known Standing) error {
	prospect, _ := known.Prospect(letter)
	if err := o.Holds(letter, prospect); err != nil {
		return err
	}
	switch {
	case prospect.Sent(), o.AsNew && prospect.OnlyAsNew():
		return nil
	case prospect == KeyTaken && o.AsNew:
		return ErrKeyTaken
	case prospect == Undone:
		return errUndone
	default:
		return fmt.Errorf("%w: %s", ErrClaimTaken, refusals[prospect])
	}
}

var refusals = map[Prospect]string{
	AlreadyDone:    "another message of this intent was handled, or its record is completed",
	PartlyDone:     "a call to a provider may have had an effect",
	TooOld:         "it is older than what was forgotten, or its record is gone",
	InProgress:     "it is in progress",
	OutcomeUnknown: "its record is to be resolved first",
	KeyTaken:       "its key belongs to another intent",
}
