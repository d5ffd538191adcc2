package headers

import (
	"encoding/base64"
	"maps"
	"net/url"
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
		"sqs_message_id", "sqs_group", "sqs_receive_count", "sqs_timestamp", SQSLimit,
		"Oncebox-Outbox", "Oncebox-Ordering-Key", "Oncebox-Number", NATSRow, NATSEncoded, "oncebox_ordering_key",
		"oncebox_redriven", Redrive, Restore, OnWire, Lane,
		"x-death", "x-delivery-count", "x-acquired-count",
	}
	ofDeliveries = []string{"x-first-death-", "x-last-death-"} // prefixes
)

// SQSLimit is the size in bytes that a message's queue takes, if that is too little for a redriven copy.
const SQSLimit = "sqs_size_limit"

// identifying is the metadata of a delivery that is the same on each redelivery, so that a program may have made a key of it.
var identifying = []string{
	"kafka_topic", "kafka_partition", "kafka_offset", "kafka_timestamp", "nats_stream", "nats_sequence", "nats_timestamp", "nats_msg_id",
	"amqp_message_id", "amqp_timestamp", "sqs_message_id", "sqs_timestamp", NATSMsgID,
}

// Original returns the value of [Copy].Original for a message, which may be a copy itself.
func Original(metadata map[string]string, messageID string) string {
	if sent := ParseCopy(metadata[Redrive]); sent.Original != "" && sent.isOf(messageID) {
		return sent.Original
	}
	kept := make(url.Values)
	for _, name := range identifying {
		if value := metadata[name]; value != "" && len(value) <= longestOriginal {
			kept.Set(name, value)
		}
	}
	return kept.Encode()
}

// longestOriginal leaves out a value that would make the header too large.
const longestOriginal = 255

// AsOriginal returns the metadata and the ID from which a consumer reads the key of a copy that was redriven for it: those of the first
// delivery are put back. The outbox gives an ID to the copy of a message that had none. The metadata is nil for any other message.
func AsOriginal(metadata map[string]string, messageID, consumer string) (original map[string]string, originalID string) {
	if metadata[Redrive] == "" {
		return nil, ""
	}
	sent := ParseCopy(metadata[Redrive])
	if sent.Consumer != consumer || !sent.isOf(messageID) {
		return nil, ""
	}
	kept, _ := url.ParseQuery(sent.Original) // what can't be read stays as it is
	original = maps.Clone(metadata)
	for _, name := range identifying {
		if kept.Has(name) {
			original[name] = kept.Get(name)
		}
	}
	if sent.ID == "" {
		return original, ""
	}
	return original, messageID
}

// IsOfDelivery reports whether brokers, sinks or redrives add this metadata to describe one delivery, so that it
// would be wrong for the next.
func IsOfDelivery(name string) bool {
	return slices.Contains(ofDelivery, strings.TrimSuffix(name, Base64)) ||
		slices.ContainsFunc(ofDeliveries, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// CountsDeliveries reports whether a broker changes this metadata when it delivers a message again.
func CountsDeliveries(name string) bool {
	return slices.Contains([]string{"kafka_attempt", "nats_delivered", "amqp_redelivered", "x-delivery-count", "x-acquired-count", "sqs_receive_count"}, name)
}

// Headers that package loop gets as they are on the wire.
const (
	// UUID is where Watermill's publishers and the sinks put a message's ID, on every broker.
	UUID = "_watermill_message_uuid"
	// NATSMsgID is the ID by which JetStream drops duplicates.
	NATSMsgID = "Nats-Msg-Id"
)

// Marker is the metadata of a loop's delivery that its broker has written for its own books.
const Marker = "oncebox_marker"

// SentKey is the metadata for an ordering key on any broker.
const SentKey = "oncebox_ordering_key"

// Metadata in which brokers and sinks put the ordering key of a message.
var orderingKeys = []string{"kafka_key", "Oncebox-Ordering-Key", SentKey, "sqs_group"}

// OrderingKey returns the ordering key that a message with this metadata was sent with, or "".
func OrderingKey(from map[string]string) string {
	for _, name := range orderingKeys {
		if from[name+Base64] != "" {
			if _, binary, is := BinaryIn(from, name+Base64); is {
				return binary
			}
		}
		if from[name] != "" {
			return from[name]
		}
	}
	return ""
}

// IsText reports whether a value is UTF-8 without NUL, which Postgres can't store.
func IsText(value string) bool { return utf8.ValidString(value) && !strings.ContainsRune(value, 0) }

// AsMetadata returns the name and value that a broker's header gets in a message. A value that is not text is encoded, and its name ends in [Base64].
func AsMetadata(name, value string) (as, content string) {
	if IsText(value) {
		return name, value
	}
	return name + Base64, base64.StdEncoding.EncodeToString([]byte(value))
}

// BinaryIn undoes [AsMetadata] for a message of Kafka or AMQP.
func BinaryIn(from map[string]string, name string) (stem, value string, is bool) {
	stem, is = strings.CutSuffix(name, Base64)
	if _, taken := from[stem]; !is || taken || from["kafka_offset"]+from["amqp_redelivered"] == "" {
		return "", "", false
	}
	decoded, err := base64.StdEncoding.DecodeString(from[name])
	return stem, string(decoded), err == nil && !IsText(string(decoded))
}

// Origin is a time in RFC 3339 that is no later than the first cause of a message. Only the messages around a restore have it.
const Origin = "oncebox_origin"

// Stored is the time in RFC 3339 since which a relay may have published a message before. Only a message for which that is over a day ago has it.
const Stored = "oncebox_stored"
