package store

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Auditing is the role of a store that has one audit trail of what operators and reconcilers did. All methods are
// safe for concurrent use.
type Auditing interface {
	// Trail returns up to limit (1 to 1000) entries, newest first. A saga's entries are deleted with its instance.
	Trail(ctx context.Context, which TrailQuery, limit int) ([]TrailEntry, error)

	// NoteReveal records that an operator viewed hidden data. Errors: [ErrNoConsumer].
	NoteReveal(ctx context.Context, reveal Reveal) error
}

// Subject is the kind of thing that an entry of the trail is about.
type Subject string

// The subjects.
const (
	// AboutLetter: a dead letter was redriven, dropped or shown.
	AboutLetter Subject = "letter"
	// AboutClaim: claims were forgotten or distrusted, or something of an intent was shown.
	AboutClaim Subject = "claim"
	// AboutRecord: an unknown outcome was resolved.
	AboutRecord Subject = "record"
	// AboutSaga: an operator has decided about an instance.
	AboutSaga Subject = "saga"
	// AboutOutbox: a parked message was changed, or the outbox as a whole.
	AboutOutbox Subject = "outbox"
)

// Subjects returns all subjects.
func Subjects() []Subject {
	return []Subject{AboutLetter, AboutClaim, AboutRecord, AboutSaga, AboutOutbox}
}

// TrailQuery selects entries. Empty fields select all.
type TrailQuery struct {
	// About, ClaimID, Consumer and Who match the entry's fields. The last two scan the trail until enough match.
	About         Subject
	ClaimID       dedup.ClaimID
	Consumer, Who string
	// Before and BeforeID are the At and ID of the previous page's last entry.
	Before   time.Time
	BeforeID string
}

// TrailEntry is an action of an operator or a reconciler.
type TrailEntry struct {
	// At is the time of the action. ID distinguishes entries with the same time.
	At time.Time
	ID string
	// About is the kind of thing.
	About Subject
	// Consumer is the consumer or the saga; empty for the outbox, and for a record that is forgotten.
	Consumer string
	// ClaimID is the claim or the saga's instance, Letter the letter, Number the parked message; zero for none.
	ClaimID dedup.ClaimID
	Letter  [16]byte
	Number  int64
	// Verb, Who and Why are the action, its author and the reason.
	Verb, Who, Why string
	// Detail is the step of a saga, or the topic of a parked message.
	Detail string
}

// VerbReveal is what a [Reveal] is recorded as.
const VerbReveal = "reveal"

// Reveal describes an operator's access to hidden data.
type Reveal struct {
	// Consumer is the name of the consumer or the saga. Required.
	Consumer string
	// ClaimID is the claim or the saga's instance, Letter the letter; zero for none.
	ClaimID dedup.ClaimID
	Letter  [16]byte
	// Who is the operator, and Why the reason or what was viewed, each 1 to 255 bytes. Required.
	Who, Why string
}
