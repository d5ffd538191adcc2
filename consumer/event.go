package consumer

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// EventKind is the outcome of a delivery.
type EventKind string

// Each delivery has exactly one outcome. EventObserved (in observe mode) and EventReclaimed (after a
// takeover) are additional events that precede it.
const (
	// EventClaimed: the handler ran and its effect is committed.
	EventClaimed EventKind = "claimed"
	// EventDuplicate: the intent had taken effect before; acked.
	EventDuplicate EventKind = "duplicate"
	// EventBusy: another delivery is working on the intent; nacked.
	EventBusy EventKind = "busy"
	// EventFailed: the handler failed, or was interrupted; nacked.
	EventFailed EventKind = "failed"
	// EventDead: the message was stored as a dead letter; acked.
	EventDead EventKind = "dead"
	// EventUnavailable: the database failed; nacked, not counted.
	EventUnavailable EventKind = "unavailable"
	// EventReclaimed: a record with an unknown outcome was taken over; another event follows.
	EventReclaimed EventKind = "reclaimed"
	// EventLeaseLost: another owner took the record over, and the handler's writes were discarded; nacked.
	EventLeaseLost EventKind = "lease_lost"
	// EventReconciled: a reconciler found that the intent had taken effect; acked.
	EventReconciled EventKind = "reconciled"
	// EventAbandoned: the outcome is unknown, and the recovery path is Abandon; acked.
	EventAbandoned EventKind = "abandoned"
	// EventFlooded: its scope has used too many new keys; nacked, not counted.
	EventFlooded EventKind = "flooded"
	// EventObserved: the verdict or the class shows what Enforce would have done.
	EventObserved EventKind = "observed"
)

// Fault is a problem that occurred during a delivery, regardless of its outcome.
type Fault string

// The faults. The zero Fault is none.
const (
	// FaultUnknownCommit: the response to a COMMIT was lost. The next attempt to claim reveals the result,
	// so the delivery may be reported as a duplicate of its own run.
	FaultUnknownCommit Fault = "unknown_commit"
	// FaultWindowOver: a call or a repeated run was skipped because the provider would no longer recognise its key.
	FaultWindowOver Fault = "window_over"
	// FaultHeartbeat: a lease could not be extended while its handler ran. It may have been extended
	// in time later.
	FaultHeartbeat Fault = "heartbeat"
)

// Event describes the outcome of a delivery, for metrics and traces. It holds no message content.
type Event struct {
	// Kind is the outcome.
	Kind EventKind
	// Consumer is the consumer's name.
	Consumer string
	// ClaimID is the claim's id; zero when the message gave no usable key.
	ClaimID dedup.ClaimID
	// Verdict is the decision on the delivery's claim.
	Verdict dedup.Verdict
	// New reports whether this delivery was the first to claim the intent. It is set only in the final event.
	New bool
	// Class is the class of the failure, if there was one.
	Class dedup.Class
	// Attempts is the number of failed runs so far, if this failure was counted.
	Attempts int
	// Elapsed is the time since the delivery arrived, waits included.
	Elapsed time.Duration

	// The remaining fields are set only in the final event. Durations are summed over the delivery's retries.

	// Fault is the last problem that occurred during the delivery.
	Fault Fault
	// Claiming is how long it took to get the claim or the lease, or to find it held.
	Claiming time.Duration
	// Waited is how long the delivery waited for another delivery of the same intent.
	Waited time.Duration
	// Running is how long the handler ran; zero when it did not.
	Running time.Duration
	// Committing is how long COMMIT took, or the settlement of a record.
	Committing time.Duration
}

// outcome reports whether k is the final event of a delivery.
func (k EventKind) outcome() bool { return k != EventObserved && k != EventReclaimed }
