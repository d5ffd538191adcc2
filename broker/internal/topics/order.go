package topics

import (
	"context"
	"log/slog"

	"github.com/oncebox/oncebox/broker"
)

// LogUnordered says that a consumer which relies on order reads without it.
func LogUnordered(ctx context.Context, logger *slog.Logger, to broker.Subscription, cause error) {
	logger.WarnContext(ctx, "order is not kept: several workers, or an outage, can reorder the messages of a key",
		"group", to.Group, "topic", to.Topic, "cause", cause)
}

// LogOwnKey is for a broker whose Subscriber has an OrderingKey. That stays in force, since deferred messages wait under it.
func LogOwnKey(ctx context.Context, logger *slog.Logger, to broker.Subscription) {
	if to.Ordered {
		logger.WarnContext(ctx, "the broker's Subscriber.OrderingKey replaces the ordering keys of the consumer's types",
			"group", to.Group, "topic", to.Topic, "next", "remove it, unless it gives one key to all messages with an equal order tag")
	}
}
