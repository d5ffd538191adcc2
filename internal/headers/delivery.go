package headers

import (
	"slices"
	"strings"
)

// A dead letter keeps its original metadata. A redrive, on any backend and broker, must therefore know every metadata
// name that subscribers and sinks have ever used. The names are literals so that no broker package is imported; tests
// compare them with those packages.
var (
	ofDelivery = []string{
		"kafka_topic", "kafka_partition", "kafka_offset", "kafka_timestamp", "kafka_key", "kafka_attempt",
		"nats_stream", "nats_sequence", "nats_delivered", "nats_timestamp", "nats_subject", "nats_msg_id",
		"amqp_exchange", "amqp_routing_key", "amqp_redelivered", "amqp_message_id", "amqp_timestamp",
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
