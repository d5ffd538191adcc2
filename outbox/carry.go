package outbox

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"go.opentelemetry.io/otel/propagation"

	"github.com/oncebox/oncebox/internal/headers"
)

// carried lists the headers that a handler's messages inherit from the incoming message.
var carried = []string{middleware.CorrelationIDMetadataKey, "traceparent", "tracestate", "baggage"}

// longestCarried bounds each inherited header, so that all fit beside a message's own. W3C allows baggage this size.
const longestCarried = 8192

type carriedKey struct{}

// cause is what appended messages inherit from the incoming message.
type cause struct {
	headers map[string]string
	// The JetStream stream that it came from, and its Nats-Msg-Id. That stream would drop another message with this ID.
	stream, id string
}

// Metadata of consumer/nats, which the JetStream sink reads.
const (
	natsStream = "nats_stream"
	natsMsgID  = "nats_msg_id"
)

// WithIncoming returns a copy of ctx in which appended messages inherit the correlation ID and trace context of
// incoming. A value that is longer than 8192 bytes, or not valid in a header, is left out. Package consumer calls it
// for handlers.
func WithIncoming(ctx context.Context, incoming *message.Message) context.Context {
	from := cause{stream: incoming.Metadata.Get(natsStream), id: incoming.Metadata.Get(natsMsgID)}
	for _, name := range carried {
		if value := incoming.Metadata.Get(name); value != "" {
			if from.headers == nil {
				from.headers = make(map[string]string)
			}
			from.headers[name] = value
		}
	}
	if from.headers == nil && from.id == "" {
		return ctx
	}
	return context.WithValue(ctx, carriedKey{}, from)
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
	incoming, _ := ctx.Value(carriedKey{}).(cause)
	if to.ID != "" && to.ID == incoming.id {
		found[natsStream], found[natsMsgID] = incoming.stream, incoming.id
	}
	for name, value := range incoming.headers {
		if traced && (name == "traceparent" || name == "tracestate") {
			continue
		}
		if _, has := found[name]; !has {
			found[name] = value
		}
	}
	for name, value := range found {
		if len(value) > longestCarried || !headers.IsPlain(value) { // what others wrote must not make the message invalid
			continue
		}
		if to.Headers == nil {
			to.Headers = make(map[string]string)
		}
		if _, has := to.Headers[name]; !has {
			to.Headers[name] = value
		}
	}
}
