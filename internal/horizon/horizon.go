// Package horizon says how long a broker can deliver a message again, and takes that from a subscriber to its consumer.
package horizon

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Forever is the horizon of a topic that keeps messages without a time limit.
const Forever time.Duration = math.MaxInt64

// UntilAcked is the horizon of a queue that deletes what is acked. For [With], zero means that the horizon is unknown.
const UntilAcked time.Duration = 1

// Indefinite is the retention of claims whose messages have no known horizon. No sweeper deletes such claims.
const Indefinite = 100 * 365 * 24 * time.Hour

// Outlast returns a retention that keeps claims for a day longer than their messages can return.
func Outlast(horizon time.Duration) time.Duration { return min(horizon, Indefinite) + 24*time.Hour }

// Text returns a horizon as the end of the sentence "it keeps messages".
func Text(of time.Duration) string {
	if of == Forever {
		return "without a time limit"
	}
	return "for " + of.String()
}

// OfKafka returns the horizon of a topic with these settings. It adds segment.ms to retention.ms, because Kafka deletes a
// segment only when its last record has expired; see https://kafka.apache.org/documentation/#topicconfigs_segment.ms
func OfKafka(settings map[string]string) (time.Duration, error) {
	if policy := settings["cleanup.policy"]; policy != "" && !strings.Contains(policy, "delete") {
		return Forever, nil
	}
	retention, err := strconv.ParseInt(settings["retention.ms"], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the server does not show its retention.ms: %w", err)
	}
	segment, _ := strconv.ParseInt(settings["segment.ms"], 10, 64) // not every server has segments
	const century = 100 * 365 * 24 * time.Hour                     // "no limit" is often written as the largest number
	if retention < 0 || max(retention, segment) > century.Milliseconds() {
		return Forever, nil
	}
	return time.Duration(retention+max(segment, 0)) * time.Millisecond, nil
}

type key struct{}

// With returns the context for the messages of a topic. If ctx has a horizon, that stays, and ask is not called.
func With(ctx context.Context, ask func() time.Duration) context.Context {
	if ctx.Value(key{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, key{}, ask())
}

// Of returns what [With] has put into ctx, or zero.
func Of(ctx context.Context) time.Duration {
	found, _ := ctx.Value(key{}).(time.Duration)
	return found
}
