package headers

import (
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"
)

// A dead letter keeps its original metadata. A redrive, on any backend and broker, must therefore know every metadata
// name that subscribers and sinks have ever used. The names are literals so that no broker package is imported; tests
// compare them with those packages.
var (
	ofDelivery = []string{
		"kafka_topic", "kafka_partition", "kafka_offset", "kafka_timestamp", "kafka_key", "kafka_attempt",
		"nats_stream", "nats_sequence", "nats_delivered", "nats_timestamp", "nats_subject", "nats_msg_id",
		"amqp_exchange", "amqp_routing_key", "amqp_redelivered", "amqp_message_id", "amqp_timestamp",
		"sqs_message_id", "sqs_group", "sqs_receive_count", "sqs_timestamp",
		"Oncebox-Outbox", "Oncebox-Ordering-Key", "Oncebox-Number", NATSRow, NATSEncoded, "oncebox_ordering_key",
		"oncebox_redriven", Redrive, Restore, OnWire, Lane,
		"x-death", "x-delivery-count", "x-acquired-count",
	}
	ofDeliveries = []string{"x-first-death-", "x-last-death-"} // prefixes
)

// IsOfDelivery reports whether brokers, sinks or redrives add this metadata to describe one delivery, so that it
// would be wrong for the next.
func IsOfDelivery(name string) bool {
	return slices.Contains(ofDelivery, strings.TrimSuffix(name, Base64)) ||
		slices.ContainsFunc(ofDeliveries, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Metadata in which brokers and sinks put the ordering key of a message.
var orderingKeys = []string{"kafka_key", "Oncebox-Ordering-Key", "oncebox_ordering_key", "sqs_group"}

// OrderingKey returns the ordering key that a message with this metadata was sent with, or "".
func OrderingKey(from map[string]string) string {
	for _, name := range orderingKeys {
		if _, binary, is := BinaryIn(from, name+Base64); is {
			return binary
		}
		if from[name] != "" {
			return from[name]
		}
	}
	return ""
}

// BinaryIn undoes what the subscribers of Kafka and AMQP do to a value that is not text.
func BinaryIn(from map[string]string, name string) (stem, value string, is bool) {
	stem, is = strings.CutSuffix(name, Base64)
	if _, taken := from[stem]; !is || taken || from["kafka_offset"]+from["amqp_redelivered"] == "" {
		return "", "", false
	}
	decoded, err := base64.StdEncoding.DecodeString(from[name])
	return stem, string(decoded), err == nil && (!utf8.Valid(decoded) || slices.Contains(decoded, 0))
}

// Origin is a time in RFC 3339 that is no later than the first cause of a message. Only the messages around a restore have it.
const Origin = "oncebox_origin"
