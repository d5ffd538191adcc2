package outbox

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"go.opentelemetry.io/otel/propagation"
)

// carried lists the headers that a handler's messages inherit from the incoming message.
var carried = []string{middleware.CorrelationIDMetadataKey, "traceparent", "tracestate", "baggage"}

type carriedKey struct{}

// WithIncoming returns a copy of ctx in which appended messages inherit the correlation ID and trace
// context of incoming. Package consumer calls it for handlers.
func WithIncoming(ctx context.Context, incoming *message.Message) context.Context {
	var kept map[string]string
	for _, name := range carried {
		if value := incoming.Metadata.Get(name); value != "" {
			if kept == nil {
				kept = make(map[string]string)
			}
			kept[name] = value
		}
	}
	if kept == nil {
		return ctx
	}
	return context.WithValue(ctx, carriedKey{}, kept)
}

// carry adds trace context and correlation ID to a message that lacks them. A span in ctx takes precedence
// over the incoming message's trace. The tracestate of one is never paired with the traceparent of the other.
func carry(ctx context.Context, to *Message) {
	found := propagation.MapCarrier{}
	_, traced := to.Headers["traceparent"]
	if !traced {
		ctx := appending(ctx, to.Topic)
		propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}).Inject(ctx, found)
		_, traced = found["traceparent"]
	}
	incoming, _ := ctx.Value(carriedKey{}).(map[string]string)
	for name, value := range incoming {
		if traced && (name == "traceparent" || name == "tracestate") {
			continue
		}
		if _, has := found[name]; !has {
			found[name] = value
		}
	}
	for name, value := range found {
		if to.Headers == nil {
			to.Headers = make(map[string]string)
		}
		if _, has := to.Headers[name]; !has {
			to.Headers[name] = value
		}
	}
}
