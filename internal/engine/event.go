//go:build ignore

package engine

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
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
	// EventBusy: another delivery is working on the intent, or lanes have no room for a leased call; nacked.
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

// outcome reports whether k is the final event of a delivery.
func (k EventKind) outcome() bool { return k != EventObserved && k != EventReclaimed }

// journal collects the timings, faults and spans of a delivery.
type journal struct {
	// began is when the delivery arrived.
	began time.Time
	// created means that the claim was taken for the first time, and committed.
	created bool
	// fault is as in [Event].
	fault Fault
	// failed is the event that was reported if the delivery ended in an error, or nil.
	failed *Event

	part  part // under way
	since time.Time
	spent [parts]time.Duration

	span, partSpan trace.Span // nil without a tracer
}

// part is a timed phase of a delivery.
type part int

const (
	atRest part = iota
	claiming
	waiting // for another delivery of the intent
	running
	committing
	parts
)

// spanOf are the names of the parts that have a span.
var spanOf = [parts]string{claiming: "claim", running: "handle", committing: "commit"}

// enter starts a phase and returns a context with its span.
func (c *core) enter(ctx context.Context, d *delivery, next part) context.Context {
	d.part, d.since = next, time.Now()
	if next == running && d.origin != nil {
		d.origin.Runs(d.since, c.config.HandlerTimeout)
	}
	if d.span != nil && spanOf[next] != "" {
		ctx, d.partSpan = c.config.Tracer.Start(trace.ContextWithSpan(ctx, d.span), spanOf[next])
	}
	return ctx
}

// errPanicked ends a part that has not returned.
var errPanicked = errors.New("panic")

// leave ends the current phase and records its result.
func (c *core) leave(d *delivery, err error) {
	took := time.Since(d.since)
	d.spent[d.part] += took
	switch {
	case d.part == running:
		raise(&c.reports.slowest, int64(took))
		if d.origin != nil {
			d.origin.Returned()
		}
	case d.part == committing && errors.Is(err, store.ErrUnknownOutcome):
		d.fault = FaultUnknownCommit
	}
	d.part = atRest
	if d.partSpan == nil {
		return
	}
	if err != nil {
		class := err.Error()
		if !errors.Is(err, errPanicked) { // whose text holds nothing of the message
			class = string(c.classOf(err))
			d.partSpan.SetAttributes(attribute.String("error.type", class))
		}
		d.partSpan.SetStatus(codes.Error, class)
	}
	d.partSpan.End()
	d.partSpan = nil
}

// event returns an event for the delivery; tell adds the timings.
func (d *delivery) event(kind EventKind) Event {
	return Event{Kind: kind, ClaimID: d.claim.ID, Verdict: d.verdict}
}

// tell reports an event to the span and to OnEvent. A panic in the hook must not affect the message.
func (c *core) tell(ctx context.Context, d *delivery, event Event) {
	defer func() {
		if fault := recover(); fault != nil {
			c.logFault(ctx, slog.LevelError, "OnEvent panicked", "kind", event.Kind)
		}
	}()
	event.Consumer, event.Elapsed = c.config.Name, time.Since(d.began)
	if event.Kind.outcome() {
		if d.part != atRest {
			c.leave(d, errPanicked)
		}
		event.New, event.Fault = d.created, d.fault
		event.Claiming, event.Waited, event.Running, event.Committing = d.spent[claiming], d.spent[waiting], d.spent[running], d.spent[committing]
		c.tellSubscriber(ctx, d, &event)
	}
	if event.Kind == EventDead {
		c.tellOuter(ctx, d)
	}
	if event.Kind == EventStale && d.claim.Entity != [16]byte{} {
		c.tellStale(ctx, d.claim)
	}
	if d.span != nil {
		d.trace(event)
	}
	c.config.OnEvent(ctx, event)
}

// tellSubscriber gives a delivery's outcome to its subscriber and to its brake, and adds the state of its lanes.
func (c *core) tellSubscriber(ctx context.Context, d *delivery, event *Event) {
	from := d.origin
	if from == nil || c.identity.Shadow || !isOutermost(ctx) {
		return
	}
	outcome := flow.Neutral
	switch {
	case event.Kind == EventClaimed:
		outcome = flow.Worked
	case event.Kind == EventFailed && event.Class != dedup.ClassCanceled, event.Deferred:
		outcome = flow.Failed
	}
	from.Tell(outcome)
	if from.Brake == nil {
		return
	}
	line := from.Brake.Note(d.claim.ID, outcome)
	if line == flow.BrakeOn {
		c.config.Logger.WarnContext(ctx, line, "consumer", c.config.Name)
	} else if line != "" {
		c.config.Logger.InfoContext(ctx, line, "consumer", c.config.Name)
	}
	event.Lanes.Braking = from.Brake.On()
	c.reports.noteBrake(event.Lanes.Braking, line != "")
	if lanes := from.Lanes; lanes != nil {
		event.Lanes.Waiting, event.Lanes.Filled = lanes.Waiting, lanes.Filled
		if !lanes.Floor.IsZero() {
			event.Lanes.Oldest = max(time.Since(lanes.Floor), 0)
		}
	}
}
