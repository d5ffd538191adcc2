// Package partly tells a saga that a leased step has failed permanently after some of its calls to providers have succeeded, so
// that neither package imports the other.
package partly

import (
	"fmt"
	"strings"
)

// DoneError is the step's failure, with the calls that have taken effect.
type DoneError struct {
	// Failure is the error of the step.
	Failure error
	// Calls names each by its provider and step.
	Calls []string
	// Money reports whether one of them has stated an amount, has moved money, or may have before another call.
	Money bool
	// Last reports whether the last call may have moved money. A step that fails then has usually read a decline in its answer.
	Last bool
}

// heading begins the text of a DoneError. It is stored in the logs of sagas.
const heading = "partly done: "

// IsReason reports whether a stored reason is that of a [DoneError].
func IsReason(reason string) bool { return strings.HasPrefix(reason, heading) }

func (e *DoneError) Error() string {
	return fmt.Sprintf(heading+"%d of its calls took effect (%s), and then: %v", len(e.Calls), strings.Join(e.Calls, ", "), e.Failure)
}

// Unwrap returns the failure.
func (e *DoneError) Unwrap() error { return e.Failure }
