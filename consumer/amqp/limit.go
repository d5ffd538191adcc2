package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// newDefaultLimit is the default delivery limit of quorum queues since RabbitMQ 4.0.
	newDefaultLimit = 20
	firstWithLimit  = 4
	unlimited       = -1
	// lowLimit stands in for one that is unknown.
	lowLimit = 4
)

var (
	// ErrDeliveryLimit means that the broker would remove a message before the consumer has exhausted its retries.
	ErrDeliveryLimit = errors.New("delivery limit of the queue is reached too early")
	// errStream means that the queue is a stream, which cannot requeue. The consumer would miss nacked messages,
	// and those published while it is down.
	errStream = errors.New("queue is a stream: make a quorum queue, or read the stream with a client for streams")
)

// checkQueue validates the queue's settings through the management API, and returns c adjusted to them.
func (c Config) checkQueue(server string) (Config, error) {
	if c.ManagementURL == "" {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), openTimeout)
	defer cancel()
	described, err := c.describeQueue(ctx)
	if err != nil {
		return c, fmt.Errorf("ask the management API: %w", err)
	}
	if c.limit = described.limit(server); described.dropsOldest() {
		c.risk = "its queue has a length limit, at which the broker takes the oldest message and " + described.fate()
	} else if described.Type == "classic" {
		c.risk = "its queue is a classic one, which has no replicas"
	}
	if described.dropsOldest() {
		c.Logger.Info("Queue has a length limit: when it is full, the broker takes the oldest message out, and tells the producer that all is well; set x-overflow, or the policy's overflow, to reject-publish",
			watermill.LogFields{"queue": c.Queue, "the broker": described.fate()})
	}
	if timeout := described.consumerTimeout(); timeout > 0 && timeout < c.AckTimeout {
		c.Logger.Info("Queue has a consumer timeout below AckTimeout, which it replaces; no handler may take longer than half of it",
			watermill.LogFields{"queue": c.Queue, "consumer_timeout": timeout, "AckTimeout": c.AckTimeout, "HandlerTimeout": c.HandlerTimeout})
		c.AckTimeout = timeout
	}
	if err := described.check(server, c.MaxAttempts); err != nil || c.OrderingKey == nil {
		return c, err
	}
	return c, described.checkOrder()
}

// returnsOf returns how many returns of a message its queue has counted. A producer may have passed the header on.
func returnsOf(delivery amqp.Delivery) int {
	if returns, _ := delivery.Headers["x-delivery-count"].(int64); delivery.Redelivered {
		return int(returns)
	}
	return 0
}

// isLastTry reports whether a message is so near the delivery limit that one or two stops could lose it.
func (c *Config) isLastTry(delivery amqp.Delivery) bool {
	limit := cmp.Or(c.limit, newDefaultLimit)
	return limit > 0 && returnsOf(delivery) >= max(limit-2, min(c.MaxAttempts, limit), 1)
}

// check refuses a queue that would lose messages.
func (q queueDescription) check(server string, maxAttempts int) error {
	if q.Type == "stream" {
		return errStream
	}
	limit := q.limit(server)
	if limit == unlimited || limit > maxAttempts {
		return nil
	}
	return fmt.Errorf("%w: after %d returns of a message the broker %s, and MaxAttempts is %d; set x-delivery-limit or the policy's delivery-limit higher",
		ErrDeliveryLimit, limit, q.fate(), maxAttempts)
}

// limit returns the queue's delivery limit: the lower of its argument and its policy.
func (q queueDescription) limit(server string) int {
	if q.Type != "quorum" {
		return unlimited
	}
	switch said := q.Limit.(type) {
	case float64: // a JSON number
		return int(said)
	case string:
		return unlimited
	}
	lowest, set := unlimited, false
	for _, value := range []any{q.Arguments["x-delivery-limit"], q.policy("delivery-limit")} {
		number, is := value.(float64)
		if !is {
			continue
		}
		limit := int(number)
		if limit < 0 && major(server) < firstWithLimit {
			limit = 0 // the first return loses the message there
		}
		if !set || limit >= 0 && (lowest < 0 || limit < lowest) {
			lowest, set = limit, true
		}
	}
	if !set && major(server) >= firstWithLimit {
		return newDefaultLimit
	}
	return lowest
}

// consumerTimeout returns the queue's own timeout (RabbitMQ 3.12 and later), or 0. The lower of argument and policy
// applies: see https://www.rabbitmq.com/docs/consumers#acknowledgement-timeout.
func (q queueDescription) consumerTimeout() (lowest time.Duration) {
	for _, value := range []any{q.Arguments["x-consumer-timeout"], q.policy("consumer-timeout")} {
		number, _ := value.(float64)
		if timeout := time.Duration(number) * time.Millisecond; timeout > 0 && (lowest == 0 || timeout < lowest) {
			lowest = timeout
		}
	}
	return lowest
}

// dropsOldest reports whether a full queue drops its oldest message, which is the default with a length limit: see
// https://www.rabbitmq.com/docs/maxlength. An argument overrides a policy.
func (q queueDescription) dropsOldest() bool {
	limited := false
	for _, name := range []string{"max-length", "max-length-bytes"} {
		limited = limited || q.Arguments["x-"+name] != nil || q.policy(name) != nil
	}
	overflow, set := q.Arguments["x-overflow"]
	if !set {
		overflow = q.policy("overflow")
	}
	return limited && (overflow == nil || overflow == "drop-head")
}

// fate describes what the broker does with a message that it removes from the queue.
func (q queueDescription) fate() string {
	exchange, is := q.Arguments["x-dead-letter-exchange"]
	if !is {
		exchange = q.policy("dead-letter-exchange")
	}
	if exchange == nil {
		return "drops it"
	}
	return fmt.Sprintf("dead-letters it to exchange %q", exchange)
}

// quorumQueue returns the arguments of a quorum queue without a delivery limit.
func quorumQueue(server string) amqp.Table {
	arguments := amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}
	if major(server) >= firstWithLimit {
		arguments["x-delivery-limit"] = unlimited
	}
	return arguments
}

// major is the first number of a version.
func major(version string) int {
	first, _, _ := strings.Cut(version, ".")
	number, _ := strconv.Atoi(first)
	return number
}
