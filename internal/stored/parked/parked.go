// Package parked has the reasons for which an intent waits for an operator, where commands must recognise them,
// the masked and sealed forms of any reason, and the mark of a letter that an operator has erased.
package parked

import (
	"regexp"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/text/mask"
)

// Invariant: stored reasons begin with these texts, so they never change.
const (
	// Unbooked comes before the error of a settlement whose handler has succeeded.
	Unbooked = "went through, not booked: "
	// Superseded is the reason of an intent that may have had an effect, and must not run again.
	Superseded = "a later version of its entity was applied, so it is neither repeated nor booked; an earlier run may have taken effect"
	// ForOperator comes before the reason of an intent about which no reconciler may decide.
	ForOperator = "only an operator can decide: "
	// HandedOver is the reason of a generation that a takeover has ended. The next one keeps its attempts.
	HandedOver = "handed over: it had no effect, and another handler is to run it"
	// Foreign comes before the name of the consumer for which a copy was redriven, in the letter of one that may be its successor.
	Foreign = "it was redriven for consumer "

	// FailedBefore is the reason of a duplicate of an intent that has failed.
	FailedBefore = "intent has already failed permanently"

	// Swept follows the reason of [Restored] if the record may also have been swept, long before.
	Swept = "; it is older than its retention, so it may also have taken effect long before"
	// Late ends the reason of a message that had no verdict, and was older than the claims that its store had kept.
	Late = "\nit is older than its consumer's claims, so an earlier copy may have taken effect"

	lost     = "it may have taken effect in what a restore has lost"
	restored = lost + ": records are distrusted until "
)

// MayHaveCommitted is in the reason of a letter whose handler has written outside of its claim's transaction. It never changes either.
const MayHaveCommitted = "may have committed"

// HasWrittenOutside reports whether a reason has [MayHaveCommitted].
func HasWrittenOutside(reason string) bool { return strings.Contains(reason, MayHaveCommitted) }

// Restored returns the reason of an intent that began before a cutoff. A decision on it holds only for that cutoff.
func Restored(until time.Time) string { return restored + until.UTC().Format(time.RFC3339Nano) }

// IsRestored reports whether a reason is one of [Restored].
func IsRestored(reason string) bool { return strings.HasPrefix(reason, restored) }

// RestoredUntil returns the cutoff in a reason of [Restored], or zero.
func RestoredUntil(reason string) time.Time {
	text, _ := strings.CutPrefix(reason, restored)
	if end := strings.IndexByte(text, 'Z'); end >= 0 {
		text = text[:end+1]
	}
	until, _ := time.Parse(time.RFC3339Nano, text)
	return until
}

// WithoutCutoff returns a reason of [Restored] without its time.
func WithoutCutoff(reason string) string {
	return lost + strings.TrimPrefix(reason, Restored(RestoredUntil(reason)))
}

// Pattern returns the first line of a letter's reason with its data masked. unread means that no handler has seen the message, so
// that the reason is oncebox's own.
func Pattern(reason string, unread bool) string {
	switch {
	case IsRestored(reason): // its time would be masked
		return mask.Pattern(WithoutCutoff(reason))
	case unread:
		return mask.Refusal(reason)
	}
	return mask.Pattern(reason)
}

// ofReading is how a reason begins whose fault is in the whole message, although it was found on the way to one part of the identity.
var ofReading = regexp.MustCompile(`^(?:key|fingerprint|version): ((?:payload|type|message) )`)

// Plainly returns a result of [Pattern] for people, who would look for the fault in the key.
func Plainly(pattern string) string { return ofReading.ReplaceAllString(pattern, "$1") }

// IsUnbooked reports whether the reason of a record or a letter begins with [Unbooked].
func IsUnbooked(reason string) bool { return strings.HasPrefix(reason, Unbooked) }

// IsForOperator reports whether a reason begins with [ForOperator].
func IsForOperator(reason string) bool { return strings.HasPrefix(reason, ForOperator) }

// IsForeign reports whether it begins with [Foreign].
func IsForeign(reason string) bool { return strings.HasPrefix(reason, Foreign) }

// IsSuperseded reports whether it begins with [Superseded].
func IsSuperseded(reason string) bool { return strings.HasPrefix(reason, Superseded) }

// IsFinal reports whether it says that a provider gives the same error to each try with the record's keys.
func IsFinal(reason string) bool { return strings.Contains(reason, provider.ErrFinalError.Error()) }

// Reconciler is the author, in the trail, of a decision that no operator has made.
const Reconciler = "reconciler of the recovery path"
