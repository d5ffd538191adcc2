package engine

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
)

// EventKind is the outcome of a delivery. consumer.EventKind describes each.
type EventKind string

// The kinds of events.
const (
	EventClaimed     EventKind = "claimed"
	EventDuplicate   EventKind = "duplicate"
	EventIgnored     EventKind = "ignored"
	EventStale       EventKind = "stale"
	EventDeferred    EventKind = "deferred"
	EventBusy        EventKind = "busy"
	EventFailed      EventKind = "failed"
	EventDead        EventKind = "dead"
	EventUnavailable EventKind = "unavailable"
	EventReclaimed   EventKind = "reclaimed"
	EventLeaseLost   EventKind = "lease_lost"
	EventReconciled  EventKind = "reconciled"
	EventAbandoned   EventKind = "abandoned"
	EventFlooded     EventKind = "flooded"
	EventObserved    EventKind = "observed"
)

// Fault is a problem that occurred during a delivery, regardless of its outcome. consumer.Fault describes each.
type Fault string

// The faults. The zero Fault is none.
const (
	FaultUnknownCommit Fault = "unknown_commit"
	FaultWindowOver    Fault = "window_over"
	FaultHeartbeat     Fault = "heartbeat"
)

// Event is the outcome of a delivery. Package consumer converts it to its own Event, which describes the fields.
type Event struct {
	Kind     EventKind
	ClaimID  dedup.ClaimID
	Verdict  dedup.Verdict
	New      bool
	Class    dedup.Class
	Attempts int
	Deferred bool
	Fault    Fault
	Lanes    Lanes

	Elapsed, Claiming, Waited, Running, Committing time.Duration
}

// Lanes is the state of a subscription's lanes. It converts to consumer.Lanes, which describes the fields.
type Lanes struct {
	Oldest  time.Duration
	Waiting int
	Filled  float64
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
	// ran means that its handler has begun.
	ran bool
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
func (c *Core) enter(ctx context.Context, d *delivery, next part) context.Context {
	d.part, d.since, d.ran = next, time.Now(), d.ran || next == running
	if next == running && d.origin != nil && !c.identity.Shadow { // no claim would stop a second run
		d.origin.Runs(d.since, c.config.HandlerTimeout)
	}
	if next == running && d.isCall() {
		ctx = context.WithValue(ctx, callKey{}, d)
	}
	if d.span != nil && spanOf[next] != "" {
		ctx, d.partSpan = c.config.Tracer.Start(trace.ContextWithSpan(ctx, d.span), spanOf[next])
	}
	return ctx
}

// callKey is in the context since the released handlers of endpoints and jobs have no other room.
type callKey struct{}

// CallIn returns the claim of the request or the call whose handler has got ctx, or zero.
func CallIn(ctx context.Context) dedup.ClaimID {
	if d, is := ctx.Value(callKey{}).(*delivery); is {
		return d.claim.ID
	}
	return dedup.ClaimID{}
}

// errPanicked ends a part that has not returned.
var errPanicked = errors.New("panic")

// leave ends the current phase and records its result.
func (c *Core) leave(d *delivery, err error) {
	took := time.Since(d.since)
	d.spent[d.part] += took
	switch {
	case d.part == running:
		if !d.keyless { // it may be a stream of events
			raise(&c.reports.slowest, int64(took))
		}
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
func (c *Core) tell(ctx context.Context, d *delivery, event Event) {
	defer func() {
		if fault := recover(); fault != nil {
			c.LogFault(ctx, slog.LevelError, "OnEvent panicked", "kind", event.Kind)
		}
	}()
	event.Elapsed = time.Since(d.began)
	if event.Kind.outcome() {
		if d.part != atRest {
			c.leave(d, errPanicked)
		}
		event.New, event.Fault = d.created, d.fault
		event.Claiming, event.Waited, event.Running, event.Committing = d.spent[claiming], d.spent[waiting], d.spent[running], d.spent[committing]
		c.tellSubscriber(ctx, d, &event)
	}
	if event.Kind == EventDead {
		d.message.Buried()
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
func (c *Core) tellSubscriber(ctx context.Context, d *delivery, event *Event) {
	from := d.origin
	if from == nil || c.identity.Shadow || d.message.Nested {
		return
	}
	outcome := feedback.Neutral
	switch {
	case d.stray:
	case event.Kind == EventClaimed:
		outcome = feedback.Worked
	case event.Kind == EventFailed && event.Class != dedup.ClassCanceled,
		event.Kind == EventDead && event.Class == dedup.ClassExhausted && from.Lanes == nil && from.Deferral == nil:
		outcome = feedback.Failed
	}
	if from.Tell(outcome); from.Brake == nil {
		return
	}
	if outcome == feedback.Failed && event.Deferred && from.Brake.IsFailing(d.id.Tenant) { // it says nothing new, so the brake's turn goes to the next message
		from.Tell(feedback.Neutral)
	}
	line := from.Brake.Note(d.claim.ID, c.noteTenant(ctx, d, outcome))
	if line == feedback.BrakeOn {
		c.config.Logger.WarnContext(ctx, line, "consumer", c.config.Name)
	} else if line != "" {
		c.config.Logger.InfoContext(ctx, line, "consumer", c.config.Name)
	}
	event.Lanes.Braking = from.Brake.On()
	if c.reports.noteBrake(event.Lanes.Braking, line != ""); line != "" && from.Deferral != nil {
		c.reportBrake(d)
	}
	if lanes := from.Lanes; lanes != nil {
		event.Lanes.Waiting, event.Lanes.Filled = lanes.Waiting, lanes.Filled
		if !lanes.Floor.IsZero() {
			event.Lanes.Oldest = max(time.Since(lanes.Floor), 0)
		}
	}
}
