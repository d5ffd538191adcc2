package saga

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/store"
)

// traceStep starts the span of the instance's next action. Its commands and messages continue it.
func (e *effort) traceStep(ctx context.Context) (context.Context, trace.Span) {
	name := e.name + " " + e.found.Step
	if e.found.Undoing {
		name = e.name + " undo " + e.found.Step
	}
	return e.config.Tracer.Start(ctx, name, trace.WithAttributes(
		attribute.String("oncebox.saga", e.name), attribute.String("oncebox.instance", e.found.ID.String()),
		attribute.String("oncebox.step", e.found.Step), attribute.Bool("oncebox.undoing", e.found.Undoing),
	))
}

// traceOutcome notes what has been saved in the span of ctx.
//
// Invariant: spans never contain error texts, which may quote the data.
func traceOutcome(ctx context.Context, out outcome, saved store.Saga) {
	span := trace.SpanFromContext(ctx)
	span.SetAttributes(attribute.String("oncebox.outcome", string(out.what)), attribute.String("oncebox.status", string(saved.Status)))
	if out.err != nil {
		span.SetStatus(codes.Error, string(out.what))
	}
}
