package consumer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/store"
)

// journal collects the timings, faults and spans of a delivery.
type journal struct {
	// began is when the delivery arrived.
	began time.Time
	// created means that the claim was taken for the first time, and committed.
	created bool
	// fault is as in [Event].
	fault Fault
	// failed is the event that was reported if the delivery ended in an error.
	failed Event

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
	}
	if d.span != nil {
		d.trace(event)
	}
	c.config.OnEvent(ctx, event)
}

// traceMessage starts a message's span as a child of the span in ctx, or else of the one in its metadata.
func (c *core) traceMessage(ctx context.Context, d *delivery, msg *message.Message) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	if !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier(msg.Metadata))
	}
	about := []attribute.KeyValue{
		attribute.String("messaging.operation.name", "process"),
		attribute.String("messaging.operation.type", "process"),
	}
	if topic := message.SubscribeTopicFromCtx(ctx); topic != "" {
		about = append(about, attribute.String("messaging.destination.name", topic))
	}
	if d.source != "" {
		about = append(about, attribute.String("messaging.system", d.source))
	}
	return c.traceDelivery(ctx, d, trace.SpanKindConsumer, about...)
}

// apart returns ctx without its span: each message of a batch is in a trace of its own.
func (c *core) apart(ctx context.Context) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	return trace.ContextWithSpan(ctx, nil)
}

// traceCall starts the span of a call that has no message.
func (c *core) traceCall(ctx context.Context, d *delivery) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	return c.traceDelivery(ctx, d, trace.SpanKindInternal)
}

// traceDelivery begins a span that ends with the delivery's outcome.
func (c *core) traceDelivery(ctx context.Context, d *delivery, kind trace.SpanKind, about ...attribute.KeyValue) context.Context {
	ctx, d.span = c.config.Tracer.Start(ctx, "process "+c.config.Name, trace.WithSpanKind(kind),
		trace.WithAttributes(attribute.String("oncebox.consumer", c.config.Name)), trace.WithAttributes(about...))
	return ctx
}

// trace adds an event to the delivery's span, and ends the span if the event is final.
//
// Invariant: spans never contain error texts, which may quote the message.
func (d *delivery) trace(event Event) {
	about := make([]attribute.KeyValue, 0, 6)
	add := func(name, value string) {
		if value != "" {
			about = append(about, attribute.String(name, value))
		}
	}
	add("oncebox.verdict", string(event.Verdict))
	add("oncebox.fault", string(event.Fault))
	add("error.type", string(event.Class))
	if event.Attempts > 0 {
		about = append(about, attribute.Int("oncebox.attempts", event.Attempts))
	}
	if !event.Kind.outcome() {
		d.span.AddEvent(string(event.Kind), trace.WithAttributes(about...))
		return
	}
	add("oncebox.outcome", string(event.Kind))
	if !event.ClaimID.IsZero() {
		add("oncebox.claim", event.ClaimID.String())
	}
	d.span.SetAttributes(about...)
	if event.Class != "" || event.Kind == EventLeaseLost {
		d.span.SetStatus(codes.Error, cmp.Or(string(event.Class), string(event.Kind)))
	}
	d.span.End()
}

// comesAgain ends the span of a batched delivery that will be redelivered.
func (d *delivery) comesAgain() {
	if d.span != nil {
		d.span.AddEvent("comes again")
		d.span.End()
	}
}
