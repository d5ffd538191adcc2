package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	sagaletter "github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
)

// Forecasting is the role of a store that predicts what a redrive would do. It locks no rows and works with read-only
// privileges. Each result is a consistent snapshot. All methods are safe for concurrent use.
type Forecasting interface {
	// Forecast returns a forecast for each of up to 1000 letters, in order. It uses their ID and ClaimID, as returned
	// by [Repairs].ListLetters. It cannot see a running transactional handler.
	Forecast(ctx context.Context, letters []StoredLetter) ([]Forecast, error)

	// Standings returns the state of the intents of up to 1000 claims, in order. Records omit their answers, and
	// Forgotten is zero.
	Standings(ctx context.Context, claims []dedup.ClaimID) ([]Standing, error)
}

// Forecast is what a redrive of a letter would do now.
type Forecast struct {
	// Letter is the current letter without metadata and payload, or the one passed in if Prospect is Gone.
	Letter StoredLetter
	// Type is the name that the message's headers give its type, as its producer has sent it, or empty. Like other metadata,
	// it may hold anything.
	Type string
	// Prospect is what would happen.
	Prospect Prospect
	// Until is when the lease expires for InProgress, or the provider window for RunsWithSameKeys. It is zero
	// otherwise, or if unknown.
	Until time.Time
	// Topic is where the message would go, and Kept how long it would be delayed; see [Resending].
	Topic string
	Kept  time.Duration
	// Direct means that a redrive to its own topic would go through [Deferring] to its consumer alone. Nothing is published
	// then, so it needs no relay, is not kept back, and is never Unsendable.
	Direct bool
	// Holds means that the letter holds its ordering key. Behind counts the messages that wait for it, up to [MaxCount].
	Holds  bool
	Behind int64
	// FailedBefore is when the message first became a letter, if it has been redriven since; otherwise zero. It may be
	// zero for a letter that Holds, whose lane keeps its place.
	FailedBefore time.Time
}

// Prospect is the predicted result of redriving a letter.
type Prospect string

// The prospects of letters that are sent.
const (
	// Runs: the handler runs, and the intent has had no effect yet. If an intent has several letters, the first runs
	// and the others are duplicates.
	Runs Prospect = "runs"
	// RunsWithSameKeys: the handler runs, and providers recognise the calls that it has made before.
	RunsWithSameKeys Prospect = "same_keys"
	// WindowOver: the handler runs, but a provider may have forgotten its call. The call is not repeated, and the
	// outcome is unknown again.
	WindowOver Prospect = "window_over"
	// NoKey: the message had no usable key. It is dead-lettered again unless its consumer now finds one.
	NoKey Prospect = "no_key"
)

// The prospects of letters that are sent only with [RedriveOrder].AsNew, which may repeat an effect.
const (
	// AlreadyDone: another message of the intent has taken effect, or a compensation has forestalled it. Or it is an
	// answer that changes nothing for its saga, or a command for which an operator has answered.
	AlreadyDone Prospect = "done"
	// PartlyDone: the intent has failed after a call to a provider that had an effect, or may have.
	PartlyDone Prospect = "partly_done"
	// TooOld: the store does not know whether the intent took effect. It has forgotten, or the handler has written outside of its transaction.
	TooOld Prospect = "too_old"
)

// The prospects of letters that are not sent.
const (
	// InProgress: a process has the intent's lease.
	InProgress Prospect = "in_progress"
	// OutcomeUnknown: its record has to be resolved first.
	OutcomeUnknown Prospect = "unknown"
	// KeyTaken: its key belongs to another intent.
	KeyTaken Prospect = "key_taken"
	// Undone: a compensation relies on its failure, or it is an answer or an event that its saga can no longer take.
	Undone Prospect = "undone"
	// Unsendable: it may run, but the outbox refuses its message, which has no topic, or whose payload or
	// headers are too large.
	Unsendable Prospect = "unsendable"
	// Gone: the letter was redriven or dropped.
	Gone Prospect = "gone"
)

// Prospects returns all prospects, starting with those of letters that are sent.
func Prospects() []Prospect {
	return []Prospect{Runs, RunsWithSameKeys, WindowOver, NoKey, AlreadyDone, PartlyDone, TooOld, InProgress, OutcomeUnknown, KeyTaken, Undone, Unsendable, Gone}
}

// Sent reports whether a redrive sends such a letter.
func (p Prospect) Sent() bool {
	return slices.Contains([]Prospect{Runs, RunsWithSameKeys, WindowOver, NoKey}, p)
}

// OnlyAsNew reports whether sending such a letter requires [RedriveOrder].AsNew.
func (p Prospect) OnlyAsNew() bool { return p == AlreadyDone || p == PartlyDone || p == TooOld }

// ErrChanged means that a letter has changed since it was read, so nothing was done; see [LetterOrder].
var ErrChanged = errors.New("letter has changed since it was seen: look again")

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
		return undoneError{}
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

// Prospect predicts the result of redriving a letter of this intent, assuming that its message can be sent. It also
// returns [Forecast].Until. Pass a letter that has no ClaimID with its Metadata, which say when it failed first.
func (s Standing) Prospect(letter StoredLetter) (Prospect, time.Time) {
	claimed := s.Claim != nil || s.Record != nil
	says := func(err error) bool { return sagaletter.Says(letter.Reason, err) }
	prospect, until := Runs, time.Time{}
	switch {
	case letter.Class == dedup.ClassKeyReused && claimed:
		return KeyTaken, until
	case s.Claim != nil && s.Claim.Undone, sagaletter.IsMissed(letter.Reason):
		return Undone, until
	case says(sagaletter.ErrNeedless):
		return AlreadyDone, until
	case s.Record != nil:
		if prospect, until = s.ofRecord(); !prospect.Sent() {
			return prospect, until
		}
	}
	switch {
	case s.Claim != nil && !s.Claim.Failed, s.isRefused(letter):
		return AlreadyDone, time.Time{}
	case letter.Class == dedup.ClassExpired, letter.Class == dedup.ClassIndeterminate && s.Record == nil, !claimed && s.mayHaveForgotten(letter):
		return TooOld, time.Time{}
	case says(sagaletter.ErrOldCommand), says(sagaletter.ErrOldEvent),
		s.Record == nil && letter.Class == dedup.ClassPermanent && parked.HasWrittenOutside(letter.Reason):
		return TooOld, time.Time{}
	case letter.Class == dedup.ClassInvalidKey:
		return NoKey, time.Time{}
	}
	return prospect, until
}

// isRefused reports whether a letter is a saga's command whose failure an operator has recorded, which has answered that saga.
func (s Standing) isRefused(letter StoredLetter) bool {
	if s.Record == nil || s.Record.Record.Failure != dedup.ClassPermanent || letter.Class != dedup.ClassIndeterminate {
		return false
	}
	step, _ := sagaletter.StepOf(letter.Reason)
	return step.Receiver != sagaletter.AnswersItself
}

// mayHaveForgotten reports whether the intent of a letter may have had a claim that was swept, or lost in a restore.
//
// Invariant: no letter becomes safe by growing old.
func (s Standing) mayHaveForgotten(letter StoredLetter) bool {
	switch {
	case strings.HasSuffix(letter.Reason, parked.Late):
		return true
	case letter.Class == dedup.ClassKeyReused: // the key was claimed before the letter, and nothing says how long before
		return !s.Forgotten.IsZero()
	case letter.ClaimID.IsZero(): // a readable copy may have run at any time since the first failure
		first, retention := letter.firstFailure(), letter.Consumer.Retention
		// Or before it. A sweeper keeps those claims only for one retention more.
		return s.Forgotten.After(first) || time.Since(first) > retention && s.Forgotten.After(first.Add(-retention))
	default: // the redrive of another letter has freed the claim, and has run
		return s.Forgotten.After(letter.FirstAt)
	}
}

// ofRecord is Prospect for the leased path. An unknown outcome must be resolved first, even with AsNew: a new
// generation has new provider keys and would charge again.
func (s Standing) ofRecord() (prospect Prospect, until time.Time) {
	record := s.Record.Record
	forgets, effect := remembered(s.Calls, record.Generation)
	switch released := record.Status == dedup.Processing && record.Released; {
	case record.Status == dedup.Failed && s.Record.Reason == Forestalled:
		return Undone, until
	case released && !effect:
		return Runs, until
	case released && !forgets.IsZero() && !s.Record.Now.Before(forgets):
		return WindowOver, until
	case released:
		return RunsWithSameKeys, forgets
	case record.Unresolved(s.Record.Now, 0):
		return OutcomeUnknown, until
	case record.Status == dedup.Processing:
		return InProgress, record.LockedUntil
	case record.Status == dedup.Completed:
		return AlreadyDone, until
	case effect:
		return PartlyDone, until
	}
	return Runs, until
}
