package loops

import (
	"context"

	"cloud.google.com/go/pubsub/v2"

	"github.com/oncebox/oncebox/consumer"
)

// PubSub calls from up to a thousand goroutines, as is the client's default.
func PubSub(ctx context.Context, subscriber *pubsub.Subscriber, feed Feed) error {
	return subscriber.Receive(ctx, func(ctx context.Context, m *pubsub.Message) {
		d := consumer.Delivery{ID: m.ID, OrderingKey: m.OrderingKey, Payload: m.Data, Sent: m.PublishTime, Metadata: m.Attributes}
		if feed.Deliver(ctx, "billing", d) == nil {
			m.Ack()
		} else {
			m.Nack()
		}
	})
}
