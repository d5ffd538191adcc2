package outbox

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

// tracerName names this package in the spans that it makes by itself.
const tracerName = "github.com/oncebox/oncebox/outbox"

// spanOf returns the attributes common to both spans of a message. The ID may be a key, so it is omitted.
func spanOf(topic, operation, kind string) trace.SpanStartEventOption {
	return trace.WithAttributes(
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", kind),
		attribute.String("messaging.destination.name", topic),
	)
}

// appending returns ctx with a span for an appended message, if the surrounding span is recording. The
// message's later spans descend from it.
func appending(ctx context.Context, topic string) context.Context {
	around := trace.SpanFromContext(ctx)
	if !around.IsRecording() {
		return ctx
	}
	ctx, span := around.TracerProvider().Tracer(tracerName).Start(ctx, "append "+topic,
		trace.WithSpanKind(trace.SpanKindProducer), spanOf(topic, "append", "create"))
	span.End()
	return ctx
}

// send publishes a batch, and records each message in the trace in which it was appended.
func (w *worker) send(ctx context.Context, batch []store.Outgoing, step rounds.Step) (results []error) {
	began := time.Now()
	if len(batch) > 0 {
		w.session.sample(batch[0].Topic)
	}
	if w.joint != nil {
		results = w.joint(ctx, restored(batch), step)
	} else {
		results = w.session.sink.Publish(ctx, w.pageOf(restored(batch)))
	}
	if w.session.config.Tracer == nil || len(results) != len(batch) {
		return results
	}
	ended := time.Now()
	for i, one := range batch {
		if !errors.Is(results[i], ErrNotTried) {
			w.trace(one, results[i], began, ended)
		}
	}
	return results
}

// trace makes the span of a message whose trace is sampled.
func (w *worker) trace(one store.Outgoing, failed error, began, ended time.Time) {
	// The relay's own context is in no message's trace.
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier(one.Headers))
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return
	}
	_, span := w.session.config.Tracer.Start(ctx, "publish "+one.Topic, trace.WithTimestamp(began),
		trace.WithSpanKind(trace.SpanKindClient), spanOf(one.Topic, "publish", "send"))
	if failed != nil {
		span.SetStatus(codes.Error, "")
		span.SetAttributes(attribute.String("error.type", classOf(failed)))
	}
	span.End(trace.WithTimestamp(ended))
}

// classOf is all that is reported about an error: its text may hold anything.
func classOf(err error) string {
	if errors.Is(err, ErrOutage) {
		return "outage"
	}
	return string(dedup.ClassOf(err))
}
