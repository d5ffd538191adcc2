package store

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"
)

// Resending is how long after its last delivery a broker may drop a message as a duplicate. JetStream does so within
// its duplicate window, 2 minutes by default. If a stream's window exceeds Resending, redrive only letters older than
// that window.
const Resending = 5 * time.Minute

// HeaderRedriven marks a redriven message and holds its claim id. The redrive has already checked that the intent may
// run, so the consumer skips the check for swept claims.
const HeaderRedriven = "oncebox_redriven"

// A dead letter keeps its original metadata. A redrive, on any backend and broker, must therefore know every metadata
// name that subscribers and sinks have ever used. The names are literals so that no broker package is imported; tests
// compare them with those packages.

// Metadata in which brokers and sinks put the ordering key of a message.
var orderingKeys = []string{"kafka_key", "Oncebox-Ordering-Key", "oncebox_ordering_key"}

// ofDelivery lists metadata that brokers and sinks add to describe one delivery, and that would be wrong for the
// next. ofDeliveries lists prefixes of such names.
var (
	ofDelivery = []string{
		"kafka_topic", "kafka_partition", "kafka_offset", "kafka_timestamp", "kafka_key", "kafka_attempt",
		"nats_stream", "nats_sequence", "nats_delivered", "nats_timestamp", "nats_subject", "nats_msg_id",
		"amqp_exchange", "amqp_routing_key", "amqp_redelivered", "amqp_message_id", "amqp_timestamp",
		"Oncebox-Outbox", "Oncebox-Ordering-Key", "oncebox_ordering_key",
		"x-death", "x-delivery-count", "x-acquired-count",
	}
	ofDeliveries = []string{"x-first-death-", "x-last-death-"}
)

// Message returns the message that redrives letter, which was last stored age ago. It keeps the original id, and the
// original ordering key if that is valid in the outbox.
func (o RedriveOrder) Message(letter StoredLetter, age time.Duration) (Message, error) {
	from := letter.Metadata
	message := Message{
		ID: letter.MessageID, Topic: cmp.Or(o.Topic, topicOf(letter)), Headers: maps.Clone(from), Payload: letter.Payload,
	}
	if message.Topic == "" {
		return message, fmt.Errorf("%w: Topic: the letter names none, so give one", ErrMessage)
	}
	for _, name := range orderingKeys {
		if key := from[name]; message.Key == "" && checkText("", key) == nil {
			message.Key = key
		}
	}
	for _, name := range ofDelivery {
		delete(message.Headers, name)
		delete(message.Headers, name+"_base64")
	}
	maps.DeleteFunc(message.Headers, func(name, value string) bool {
		for _, prefix := range ofDeliveries {
			if strings.HasPrefix(name, prefix) {
				return true
			}
		}
		return strings.HasPrefix(name, "amqp_") && !plain(value)
	})
	if !letter.ClaimID.IsZero() {
		if message.Headers == nil {
			message.Headers = make(map[string]string)
		}
		message.Headers[HeaderRedriven] = letter.ClaimID.String()
	}
	if from["nats_stream"] != "" {
		message.Delay = max(0, Resending-age)
	}
	return message, nil
}

// topicOf returns the topic that the letter's message came from. It prefers the NATS subject, because a subscription
// names a stream or a pattern, which cannot be published to.
func topicOf(letter StoredLetter) string {
	if subject := letter.Metadata["nats_subject"]; subject != "" && letter.Metadata["kafka_topic"] == "" {
		return subject
	}
	return cmp.Or(letter.Topic, letter.Metadata["kafka_topic"])
}
