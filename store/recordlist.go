package store

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// RecordLister is the role of a store that lets operators inspect records of the leased path.
type RecordLister interface {
	// FindRecord returns the record of a claim, or [ErrNoClaim].
	FindRecord(ctx context.Context, id dedup.ClaimID) (RecordState, error)

	// ListRecords returns up to limit (1 to 1000) records.
	ListRecords(ctx context.Context, which RecordQuery, limit int) ([]RecordState, error)

	// ListCalled returns up to limit (1 to 1000) records that have provider calls, ordered by claim id.
	ListCalled(ctx context.Context, which CallQuery, limit int) ([]RecordState, error)
}

// RecordState is a record as shown to operators, without its key and answer.
type RecordState struct {
	// ClaimID is its claim, Consumer its consumer.
	ClaimID  dedup.ClaimID
	Consumer Consumer
	// CreatedAt is when it was claimed first, Now the store's clock.
	CreatedAt, Now time.Time
	// Record is its state, without the fingerprint.
	Record dedup.Record
	// Attempts is how many runs of this generation have failed, Reason the text of the last failure.
	Attempts int
	Reason   string
	// Saga is the instance of a saga on whose behalf it was taken; zero for none.
	Saga dedup.ClaimID
	// Calls are its provider calls, oldest first.
	Calls []MadeCall
}

// RecordQuery selects records.
type RecordQuery struct {
	// Consumer is the consumer's name; empty for all.
	Consumer string
	// Which is what to list. Required.
	Which RecordChoice
}

// RecordChoice is which records are listed.
type RecordChoice string

// The choices.
const (
	// ChooseUnresolved: records with an unknown outcome, as from [Resolver].Unresolved with zero grace; oldest first.
	ChooseUnresolved RecordChoice = "unresolved"
	// ChooseProcessing: records that have not ended, earliest lease expiry first.
	ChooseProcessing RecordChoice = "processing"
	// ChooseCompleted and ChooseFailed: those that have taken effect, or failed, among the latest
	// 100,000 that have ended; the latest first.
	ChooseCompleted RecordChoice = "completed"
	ChooseFailed    RecordChoice = "failed"
)

// Validate checks that Which is a known choice.
func (q RecordQuery) Validate() error {
	switch q.Which {
	case ChooseUnresolved, ChooseProcessing, ChooseCompleted, ChooseFailed:
		return nil
	}
	return fmt.Errorf("Which: unknown value of %d bytes", len(q.Which))
}

// CallQuery selects records by their calls.
type CallQuery struct {
	// Provider is the provider's name, as in [MadeCall]. Required.
	Provider string
	// Since excludes calls first made before this time; zero excludes none.
	Since time.Time
	// After is the last claim id of the previous page.
	After dedup.ClaimID
}
