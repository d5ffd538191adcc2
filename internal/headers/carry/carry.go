// Package carry takes the trace context and the correlation ID from a message to the work that it causes: through a
// context to the messages that a handler appends, and through a store to the steps of a saga.
package carry

import (
	"context"
	"maps"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/internal/headers"
)

// The headers that are inherited: Watermill's correlation ID, and those of W3C.
const (
	CorrelationID = "correlation_id"
	TraceParent   = "traceparent"
	traceState    = "tracestate"
	baggage       = "baggage"
)

// longest bounds each inherited header, so that all fit beside a message's own. W3C allows baggage this size.
const longest = 8192

// Cause is what appended messages inherit from the incoming message.
type Cause struct {
	// Headers are those that [Pick] returns.
	Headers map[string]string
	// The JetStream stream that it came from, and its Nats-Msg-Id. That stream would drop another message with this ID.
	Stream, ID string
}

type causeKey struct{}

// With returns a copy of ctx that has the cause.
func With(ctx context.Context, cause Cause) context.Context {
	return context.WithValue(ctx, causeKey{}, cause)
}

// CauseOf returns the cause that ctx has, or the zero Cause.
func CauseOf(ctx context.Context) Cause {
	cause, _ := ctx.Value(causeKey{}).(Cause)
	return cause
}

// Pick returns the part of a message's metadata that is inherited, or nil.
func Pick(metadata map[string]string) (picked map[string]string) {
	for _, name := range [...]string{CorrelationID, TraceParent, traceState, baggage} {
		if value := metadata[name]; value != "" {
			if picked == nil {
				picked = make(map[string]string)
			}
			picked[name] = value
		}
	}
	return picked
}

// Fits reports whether a value can be inherited: what others wrote must not make a message invalid.
func Fits(value string) bool { return len(value) <= longest && headers.IsPlain(value) }

// Headers returns what a message inherits from ctx. A span in ctx takes precedence over the cause's trace. The
// tracestate of one is never paired with the traceparent of the other, so a message that is traced already gets neither.
func Headers(ctx context.Context, traced bool) map[string]string {
	found := propagation.MapCarrier{}
	if !traced {
		propagation.TraceContext{}.Inject(ctx, found)
		propagation.Baggage{}.Inject(ctx, found)
		_, traced = found[TraceParent]
	}
	for name, value := range CauseOf(ctx).Headers {
		if _, has := found[name]; !has && (!traced || name != TraceParent && name != traceState) {
			found[name] = value
		}
	}
	maps.DeleteFunc(found, func(_, value string) bool { return !Fits(value) })
	return found
}

// Resume returns a copy of ctx that continues the work whose [Headers] were kept. They take precedence over what ctx
// has, except that a span of the same trace stays: it is the closer parent.
func Resume(ctx context.Context, kept map[string]string) context.Context {
	if len(kept) == 0 {
		return ctx
	}
	cause, merged := CauseOf(ctx), make(map[string]string)
	maps.Copy(merged, cause.Headers)
	if kept[TraceParent] != "" {
		delete(merged, traceState)
	}
	maps.Copy(merged, kept)
	cause.Headers = merged
	resumed := propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier(kept))
	if trace.SpanContextFromContext(resumed).TraceID() != trace.SpanContextFromContext(ctx).TraceID() {
		ctx = resumed
	}
	return With(propagation.Baggage{}.Extract(ctx, propagation.MapCarrier(kept)), cause)
}

// Reply returns what a reply inherits from a request that is handled in ctx, however the reply is published. If a span
// records, the trace is left to the publisher, which has a span of its own to name.
func Reply(ctx context.Context, request map[string]string) map[string]string {
	recording := trace.SpanFromContext(ctx).IsRecording()
	found := Headers(With(ctx, Cause{Headers: Pick(request)}), recording)
	if recording {
		delete(found, baggage)
	}
	return found
}
