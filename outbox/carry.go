package outbox

import (
	"context"
	"maps"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/headers/carry"
	"github.com/oncebox/oncebox/internal/restore"
)

// Metadata of consumer/nats, which the JetStream sink reads.
const (
	natsStream = "nats_stream"
	natsMsgID  = "nats_msg_id"
)

// WithIncoming returns a copy of ctx in which appended messages inherit the correlation ID and trace context of
// incoming. A value that is longer than 8192 bytes, or not valid in a header, is left out. Package consumer calls it
// for handlers.
func WithIncoming(ctx context.Context, incoming *message.Message) context.Context {
	from := carry.Cause{Headers: carry.Pick(incoming.Metadata), Stream: incoming.Metadata.Get(natsStream), ID: incoming.Metadata.Get(natsMsgID)}
	if from.Headers == nil && from.ID == "" {
		return ctx
	}
	return carry.With(ctx, from)
}

// inherit adds trace context and correlation ID to a message that lacks them.
func inherit(ctx context.Context, to *Message) {
	to.Headers = restore.Date(ctx, to.Headers, to.Delay)
	_, traced := to.Headers[carry.TraceParent]
	if !traced {
		ctx = appending(ctx, to.Topic)
	}
	found := carry.Headers(ctx, traced)
	if incoming := carry.CauseOf(ctx); to.ID != "" && to.ID == incoming.ID {
		found[natsStream], found[natsMsgID] = incoming.Stream, incoming.ID
		maps.DeleteFunc(found, func(_, value string) bool { return !carry.Fits(value) })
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
