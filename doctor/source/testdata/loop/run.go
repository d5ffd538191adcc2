package run

import (
	"context"

	"github.com/oncebox/oncebox/consumer/loop"
)

func run(ctx context.Context, feed *loop.Broker, messages <-chan received) error {
	for m := range messages {
		m.Ack() // finds acked-early
		_ = feed.Deliver(ctx, "billing", delivery(m))
	}
	for m := range messages {
		_ = feed.Deliver(ctx, "billing", delivery(m)) // finds acked-early
		m.Ack()
	}
	for m := range messages {
		if err := feed.Deliver(ctx, "billing", delivery(m)); err != nil {
			return err
		}
		m.Ack()
	}
	return nil
}
