// Package rules has the decisions of the port that a backend makes in Go, without I/O. A backend loads a value, calls
// one of its methods with the store's time, and saves it. Package postgres makes most of them in SQL instead.
package rules

import (
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/oncebox/oncebox/store"
)

// MaxListed is the longest list that an operator can ask for.
const MaxListed = 1000

// ErrInProgress refuses a repair of an intent that a transaction is working on.
var ErrInProgress = fmt.Errorf("%w: it is in progress", store.ErrClaimTaken)

// ErrHasLetter refuses to forget a claim that has a dead letter.
var ErrHasLetter = fmt.Errorf("%w: a dead letter stands for it; redrive or drop that", store.ErrClaimTaken)

// CheckLimit checks the length of a list.
func CheckLimit(doing string, limit int) error {
	if limit < 1 || limit > MaxListed {
		return fmt.Errorf("%s: limit: %d is not from 1 to %d", doing, limit, MaxListed)
	}
	return nil
}

// CheckAuthor checks who makes a change, and why.
func CheckAuthor(doing, who, why string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	return nil
}

// CheckClaim reports the first invalid field of a claim.
func CheckClaim(asked store.Claim, now time.Time) error {
	switch {
	case asked.ID.IsZero():
		return errors.New("claim: ID: missing")
	case asked.Consumer.Name == "":
		return errors.New("claim: Consumer.Name: missing")
	case asked.Consumer.Retention <= 0:
		return fmt.Errorf("claim: Consumer.Retention: %v is not positive", asked.Consumer.Retention)
	case asked.Wait < 0:
		return fmt.Errorf("claim: Wait: %v is negative", asked.Wait)
	case !asked.At.IsZero() && asked.At.Sub(now) > 24*time.Hour:
		return fmt.Errorf("claim: %w", store.ErrFutureTime)
	}
	return nil
}

// CheckBatch returns a [*store.ClaimError] for the first claim that a batch can't take.
func CheckBatch(claims []store.Claim, now time.Time) error {
	for number, asked := range claims {
		err := CheckClaim(asked, now)
		if asked.Consumer.Shadow {
			err = errors.New("claim: Consumer.Shadow: a shadow consumer takes no batches")
		}
		if err != nil {
			return &store.ClaimError{Claim: number, Err: err}
		}
	}
	return nil
}

// CheckRecordClaim is [CheckClaim] for the leased path.
func CheckRecordClaim(claim store.RecordClaim) error {
	claim.At, claim.Wait = time.Time{}, 0 // ignored there
	if err := CheckClaim(claim.Claim, time.Time{}); err != nil {
		return err
	}
	if err := claim.Validate(); err != nil {
		return fmt.Errorf("claim: %w", err)
	}
	return nil
}

// CheckFailure checks what a failure adds to its claim.
func CheckFailure(failure store.Failure) error {
	switch {
	case !failure.Class.Counted() && !failure.Class.Final():
		return fmt.Errorf("record failure: Class: %q is not the message's fault", failure.Class)
	case failure.MaxAttempts < 1:
		return fmt.Errorf("record failure: MaxAttempts: %d is less than 1", failure.MaxAttempts)
	case failure.Claim.Consumer.Shadow:
		return errors.New("record failure: Claim.Consumer: a shadow consumer records no failures")
	}
	return nil
}

// LetterAfter returns the letter of a failure that was the given attempt, and whether it is to be stored.
func LetterAfter(failure store.Failure, attempts int) (letter store.DeadLetter, final bool) {
	letter = failure.Letter
	letter.Class, letter.Attempts = failure.Class.After(attempts, failure.MaxAttempts), attempts
	return letter, letter.Class.Final()
}

// CheckQuarantine refuses a letter whose class is not final.
func CheckQuarantine(letter store.DeadLetter) error {
	if !letter.Class.Final() {
		return fmt.Errorf("quarantine: Class: %q does not end a message's way", letter.Class)
	}
	return nil
}

// CheckMessages names the first message that can't be appended. maxBytes bounds each.
func CheckMessages(messages []store.Message, maxBytes int) error {
	for i, one := range messages {
		if err := one.Validate(maxBytes); err != nil {
			return fmt.Errorf("append message %d of %d: %w", i+1, len(messages), err)
		}
	}
	return nil
}

// Cut returns a reason as it is stored: at most [store.MaxReasonBytes] long, and cut between characters.
func Cut(reason string) string {
	if len(reason) <= store.MaxReasonBytes {
		return reason
	}
	end := store.MaxReasonBytes
	for end > 0 && !utf8.RuneStart(reason[end]) {
		end--
	}
	return reason[:end]
}

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Earliest returns the earlier of two times, of which a zero one does not count.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
