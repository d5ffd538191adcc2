package consumer

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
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
	// EventIgnored: [Config].Wants has declined the message; acked.
	EventIgnored EventKind = "ignored"
	// EventStale: a higher version of its entity was applied before, see [Config].Version, or an erasure has dropped the
	// message while it was deferred; acked.
	EventStale EventKind = "stale"
	// EventDeferred: earlier messages of its ordering key are deferred, so it was stored behind them; acked.
	EventDeferred EventKind = "deferred"
	// EventBusy: another delivery is working on the intent, lanes have no room for a leased call, or the message waits
	// for its tenant or as its handler has asked; nacked unless it is deferred.
	EventBusy EventKind = "busy"
	// EventFailed: the handler failed, or was interrupted; nacked, or deferred and acked.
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
	// EventObserved: the verdict or the class shows what Enforce would have done. The class "refused" stands for something that it
	// would refuse in a handler. That event has no claim, and may come from another goroutine, after the outcome.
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
	// Deferred reports whether the message was deferred after this failure, and acked.
	Deferred bool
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
	// Lanes is the state of the subscription's lanes. Without lanes it is zero, except that deferral brakes too.
	Lanes Lanes
}

// Lanes describes a subscription that handles many ordering keys at once, as one of its deliveries has found it.
type Lanes struct {
	// Oldest is the age of the oldest unfinished message, by its broker's timestamp; zero if it has none.
	Oldest time.Duration
	// Waiting is how many keys wait in memory for a retry.
	Waiting int
	// Filled is the used share of the fullest window, above 0 and up to 1. While it is 1, a partition or a queue is read
	// only as fast as its unfinished messages end.
	Filled float64
	// Braking means that all recent messages have failed, so that only few are tried.
	Braking bool
}

// eventOf converts an event of the engine, whose kinds and faults have the same texts.
func eventOf(consumer string, e engine.Event) Event {
	return Event{
		Kind: EventKind(e.Kind), Consumer: consumer, ClaimID: e.ClaimID, Verdict: e.Verdict, New: e.New, Class: e.Class,
		Attempts: e.Attempts, Deferred: e.Deferred, Elapsed: e.Elapsed, Fault: Fault(e.Fault),
		Claiming: e.Claiming, Waited: e.Waited, Running: e.Running, Committing: e.Committing, Lanes: Lanes(e.Lanes),
	}
}
