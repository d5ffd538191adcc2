package topics

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// Unordered is for a consumer that relies on an order which the broker can't keep. It refuses a strict one, and warns of any other.
func Unordered(ctx context.Context, logger *slog.Logger, to broker.Subscription, cause error) error {
	if feedback.SubscriptionOf(ctx).Strict {
		return fmt.Errorf("order can't be kept: %w; if the consumer needs none, give it types without an order tag, and no HoldKey", cause)
	}
	logger.WarnContext(ctx, "order is not kept: several workers, or an outage, can reorder the messages of a key",
		"group", to.Group, "topic", to.Topic, "cause", cause)
	return nil
}

// LogOwnKey is for a broker whose Subscriber has an OrderingKey. That stays in force, since deferred messages wait under it.
func LogOwnKey(ctx context.Context, logger *slog.Logger, to broker.Subscription) {
	if to.Ordered {
		logger.WarnContext(ctx, "the broker's Subscriber.OrderingKey replaces the ordering keys of the consumer's types",
			"group", to.Group, "topic", to.Topic, "next", "remove it, unless it gives one key to all messages with an equal order tag")
	}
}
