package payments

import "strings"

// Row is a statement's entry for one payment or refund at one time.
type Row struct {
	// Key is the idempotency key of the call that caused the row, or a transfer's EndToEndId. Optional.
	Key string
	// References are the row's values that look like references, normalised by [Name].
	References []string
	// Object is the id of the payment or refund, the same in all rows about it. Optional, at most
	// [MaxObjectBytes].
	Object string
	// Payment is the Object of the refunded payment. Optional.
	Payment string
	// Kind and State are the object's type and status.
	Kind  Kind
	State State
	// Try is set for a row about a capture or refund that may fail and be tried again. Optional.
	Try Try
	// Amount is what the row says of the object's money. Optional.
	Amount Amount
}

// Kind is what a row is about.
type Kind uint8

// The kinds.
const (
	// Any is for formats without kinds. Its Object may be unique only among the rows of one key.
	Any Kind = iota
	// Payment is money that is taken or paid out.
	Payment
	// Refund is money of a payment that is given back.
	Refund
	// Other is an object that moves no money, such as a new customer.
	Other
)

// State is the status of a payment or refund.
type State uint8

// The states.
//
// Invariant: of several rows about one object the greatest state holds, in whatever order they come. A failure
// that a later try has made good loses its state first; see [Outcome].
const (
	// Unsaid: the format has no status.
	Unsaid State = iota + 1
	// Pending: it may yet succeed or fail.
	Pending
	// Declined: a try has failed. Another may succeed.
	Declined
	// Authorized: the money is reserved, and not taken.
	Authorized
	// Cancelled: the uncaptured amount was released.
	Cancelled
	// Done: the money has moved.
	Done
	// Refunded: it was done, and all or part of it was given back.
	Refunded
	// Reversed: it was returned, charged back, or has failed permanently.
	Reversed
	// Unclear: the status is not known here, or does not say who has the money.
	Unclear
)

// A reference has 26 characters, of which the first 16 are unique: banks may cut off the rest.
const (
	ShortestReference = 16
	longestReference  = 26
)

// Name normalises a key or reference for comparison. It converts to upper case, removes spaces, and truncates a
// reference to 16 characters.
func Name(text string) string {
	text = strings.ToUpper(withoutSpaces(text))
	if IsReference(text) {
		return text[:ShortestReference]
	}
	return text
}

func withoutSpaces(text string) string { return strings.Join(strings.Fields(text), "") }

// IsReference reports whether a word has the length and the alphabet of a reference.
func IsReference(word string) bool {
	return len(word) >= ShortestReference && len(word) <= longestReference &&
		!strings.ContainsFunc(word, endsWord) && !strings.ContainsAny(word, "ILOUilou")
}

func endsWord(r rune) bool {
	return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
}

// Refer notes the references in a text: alone, among other words, or broken by spaces.
func (r *Row) Refer(text string) {
	if len(text) < ShortestReference {
		return
	}
	for word := range strings.FieldsFuncSeq(text, endsWord) {
		if IsReference(word) {
			r.References = append(r.References, strings.ToUpper(word[:ShortestReference]))
		}
	}
	if whole := withoutSpaces(text); whole != text {
		r.Refer(whole)
	}
}

// MaxObjectBytes bounds the id of a payment.
const MaxObjectBytes = 255

// Summary describes a whole statement.
type Summary struct {
	// Format is the format's display name.
	Format string
	// Rows counts the emitted rows, which exclude fees, totals and the like.
	Rows int
	// Keyed reports whether the format has keys as well as references.
	Keyed bool
	// Bank reports whether this is a bank statement, whose keys may be UETRs.
	Bank bool
	// NoRefunds reports whether the format lists only payments that are taken: no refunds, payouts or transfers.
	NoRefunds bool
	// Lags reports whether the format may lack a payment that was made within its time, until that is captured, settled or booked.
	Lags bool
	// Gap explains why payments may be missing, and what to do. It is empty if the statement appears complete.
	Gap string
	// Notation is how the file writes amounts. Optional.
	Notation Notation
}
