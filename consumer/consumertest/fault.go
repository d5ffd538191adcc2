package consumertest

import "errors"

// Fault is a failure to inject into a delivery.
type Fault int

// Faults for any handler. For a leased one, COMMIT is that of the record and the writes passed to consumer.Settle.
const (
	// CrashBeforeCommit: the handler has done its work, and the process dies. Nothing is committed, and
	// nothing acked.
	CrashBeforeCommit Fault = iota + 1
	// CrashAfterCommit: the process dies between COMMIT and the ack.
	CrashAfterCommit
	// LostCommit: the COMMIT succeeds, but its response is lost. The consumer then checks the result itself.
	LostCommit
	// HandlerFails: the handler has done its work, and returns an error.
	HandlerFails
)

// Faults of calls to a [Provider].
const (
	// CrashBeforeCall: the process dies when it begins to call. The provider does nothing.
	CrashBeforeCall Fault = HandlerFails + 1 + iota
	// CrashAfterCall: the provider does its work, and the process dies before it has the answer.
	CrashAfterCall
	// LostAnswer: the provider does its work, and each answer is lost.
	LostAnswer
	// ProviderDown: there is no connection to the provider.
	ProviderDown
)

// ofCall reports whether f affects a provider call.
func (f Fault) ofCall() bool { return f >= CrashBeforeCall }

// errFault is the error of HandlerFails.
var errFault = errors.New("consumertest: the handler was made to fail")
