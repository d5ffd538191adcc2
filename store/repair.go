package store

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Errors of [Repairs].
var (
	// ErrNoLetter means that there is no such dead letter: it was redriven or dropped.
	ErrNoLetter = errors.New("no such dead letter")
	// ErrNoClaim means that no claim has this id: the intent was never handled, or its claim was deleted.
	ErrNoClaim = errors.New("no such claim")
	// ErrClaimTaken means that a dead letter's intent took effect through another message, or may have. A redriven
	// message would be acked as a duplicate, or run a second time. The error text gives the case.
	ErrClaimTaken = errors.New("intent of this letter has taken effect, or its outcome is unknown")
	// ErrKeyTaken means that a letter's key belongs to another intent, so that its message would be
	// quarantined again.
	ErrKeyTaken = errors.New("key of this letter belongs to another intent: send its content as a new message, with a key of its own")
)

// Repairs is the role of a store in which operators manage dead letters and claims. Every change is
// recorded with who and why, in the same transaction. All methods are safe for concurrent use.
type Repairs interface {
	RecordLister

	// FindClaim returns a claim of the transactional path, or [ErrNoClaim].
	FindClaim(ctx context.Context, id dedup.ClaimID) (FoundClaim, error)

	// ForgetClaim removes such a claim, so that the next delivery of its intent is handled as new. Errors:
	// [ErrNoClaim], or [ErrClaimTaken] if the claim has a dead letter; redrive or drop that instead.
	ForgetClaim(ctx context.Context, order ClaimOrder) error

	// ListLetters returns up to limit (1 to 1000) dead letters without metadata and payload, newest first.
	ListLetters(ctx context.Context, which LetterQuery, limit int) ([]StoredLetter, error)

	// FindLetter returns a dead letter, whole, or [ErrNoLetter].
	FindLetter(ctx context.Context, id [16]byte) (StoredLetter, error)

	// Redrive appends a letter's message to the outbox, allows its intent to run again and removes the letter, in one
	// transaction. A relay publishes the message to the letter's topic, where other consumers ack it without running;
	// see [RedriveOrder.Message]. kept is how long the message is delayed so that the broker does not drop it as a
	// duplicate; see [Resending]. Errors: [ErrNoLetter], [ErrClaimTaken], [ErrKeyTaken], [ErrMessage], [ErrChanged].
	Redrive(ctx context.Context, order RedriveOrder) (kept time.Duration, err error)

	// DropLetter removes a letter permanently, or returns [ErrNoLetter] or [ErrChanged]. Its claim stays, until its
	// retention is over.
	DropLetter(ctx context.Context, order LetterOrder) error

	// Distrust records that a consumer's claims may be missing, for example after a restore. Claims up to order.Until
	// count as swept; see [Sweeping].Forgotten. Errors: [ErrNoConsumer].
	Distrust(ctx context.Context, order DistrustOrder) error

	// Repaired returns up to limit (1 to 1000) of the latest changes, newest first.
	Repaired(ctx context.Context, limit int) ([]RepairEntry, error)
}

// FoundClaim is a claim of the transactional path.
type FoundClaim struct {
	// ClaimID is its id, Consumer the consumer's name.
	ClaimID  dedup.ClaimID
	Consumer string
	// At is when it was claimed.
	At time.Time
	// Failed means that its message was dead-lettered.
	Failed bool
	// Timed means that it is kept by the day of its key's stable time.
	Timed bool
	// Undone reports whether a later compensation relies on the intent's failure; see [Inbox].ClaimAlso.
	Undone bool
}

// ClaimOrder is an operator's request about a claim.
type ClaimOrder struct {
	// ClaimID identifies the claim.
	ClaimID dedup.ClaimID
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
}

// LetterQuery selects dead letters. Empty fields select all.
type LetterQuery struct {
	// Consumer, Class and Topic are as in the letter.
	Consumer string
	Class    dedup.Class
	Topic    string
	// ClaimID is the letter's claim.
	ClaimID dedup.ClaimID
	// Before and BeforeID are the LastAt and ID of the previous page's last letter.
	Before   time.Time
	BeforeID [16]byte
}

// LetterOrder is an operator's request about a dead letter.
type LetterOrder struct {
	// Letter is the letter's id.
	Letter [16]byte
	// Who and Why are the author and the reason, each 1 to 255 bytes. Required.
	Who, Why string
	// Expect is the forecast that the operator has seen, and Until the letter's LastAt then, or a later
	// cut-off. A letter with another forecast, or that was stored since, is refused with [ErrChanged]. Optional.
	Expect Prospect
	Until  time.Time
}

// RedriveOrder asks for a letter's message to be sent again.
type RedriveOrder struct {
	LetterOrder
	// Topic is where the message goes; empty for the letter's own.
	Topic string
	// AsNew runs the intent even if it took effect before, or may have, and so can repeat an effect. Without it, such
	// a redrive is refused with [ErrClaimTaken].
	AsNew bool
	// Dry only checks whether the redrive would be refused. Who and Why may then be empty.
	Dry bool
}

// Validate checks Who and Why, unless Dry is set. The error omits their values.
func (o RedriveOrder) Validate() error {
	if o.Dry {
		return nil
	}
	return Order{Who: o.Who, Why: o.Why}.Validate()
}

// RepairEntry is a change that an operator made.
type RepairEntry struct {
	// At is the time of the change.
	At time.Time
	// Consumer, ClaimID and Letter identify what was changed; zero if not applicable.
	Consumer string
	ClaimID  dedup.ClaimID
	Letter   [16]byte
	// Verb, Who and Why are the action, its author and the reason.
	Verb, Who, Why string
}

// Verbs of a [RepairEntry].
const (
	VerbRedrive      = "redrive"
	VerbRedriveAsNew = "redrive as new"
	VerbDrop         = "drop"
	VerbForget       = "forget"
	VerbDistrust     = "distrust"
)

// Verb returns the verb under which the order is recorded.
func (o RedriveOrder) Verb() string {
	if o.AsNew {
		return VerbRedriveAsNew
	}
	return VerbRedrive
}
