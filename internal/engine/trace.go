package engine

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// traceMessage starts a message's span as a child of the span in ctx, or else of the one in its metadata.
func (c *Core) traceMessage(ctx context.Context, d *delivery) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	if !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier(d.message.Metadata))
	}
	about := []attribute.KeyValue{
		attribute.String("messaging.operation.name", "process"),
		attribute.String("messaging.operation.type", "process"),
	}
	if topic := d.message.Topic; topic != "" {
		about = append(about, attribute.String("messaging.destination.name", topic))
	}
	if d.source != "" {
		about = append(about, attribute.String("messaging.system", d.source))
	}
	return c.traceDelivery(ctx, d, trace.SpanKindConsumer, about...)
}

// traceCall starts the span of a call that has no message.
func (c *Core) traceCall(ctx context.Context, d *delivery) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	return c.traceDelivery(ctx, d, trace.SpanKindInternal)
}

// traceDelivery begins a span that ends with the delivery's outcome.
func (c *Core) traceDelivery(ctx context.Context, d *delivery, kind trace.SpanKind, about ...attribute.KeyValue) context.Context {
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

// endForRedelivery ends the span of a batched delivery that will be redelivered.
func (d *delivery) endForRedelivery() {
	if d.span != nil {
		d.span.AddEvent("comes again")
		d.span.End()
	}
}
