package store

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/headers"
)

// Resending is how long after its last delivery a broker may drop a message as a duplicate. JetStream does so within
// its duplicate window, 2 minutes by default. If a stream's window exceeds Resending, redrive only letters older than
// that window.
const Resending = 5 * time.Minute

// HeaderRedriven marks a redriven message and holds its claim id. The redrive has already checked that the intent may
// run, so the consumer looks only for claims that were swept since then.
const HeaderRedriven = "oncebox_redriven"

// Metadata in which brokers and sinks put the ordering key of a message.
var orderingKeys = []string{"kafka_key", "Oncebox-Ordering-Key", "oncebox_ordering_key"}

// Message returns the message that redrives letter, which was last stored age ago. A relay publishes it with the
// letter's id, ordering key and headers. Those that the outbox can't store as text are encoded in a header; the
// returned message then has a digest as its id or key.
//
// The message is for the letter's consumer, and other consumers ack it. If the order names a topic that the letter
// did not come from, it is for every reader of that topic.
func (o RedriveOrder) Message(letter StoredLetter, age time.Duration) (Message, error) {
	from := letter.Metadata
	message := Message{Topic: cmp.Or(o.Topic, topicOf(letter)), Headers: make(map[string]string), Payload: letter.Payload}
	if message.Topic == "" {
		return message, fmt.Errorf("%w: Topic: the letter names none, so give one", ErrMessage)
	}
	var exact headers.Exact
	wire := wireOf(from)
	message.ID, exact.ID = storable(letter.MessageID)
	message.Key, exact.Key = storable(orderingKeyOf(from))
	for _, name := range slices.Sorted(maps.Keys(from)) {
		stem, binary, isBinary := binaryIn(from, name)
		isBinary = isBinary && !wire.Replaces(name)
		switch value := from[name]; {
		case headers.IsOfDelivery(name):
		case !isHeaderName(name) || !plain(value):
			if isBinary {
				name, value = stem, binary
			}
			exact.Headers = append(exact.Headers, headers.Field{Name: []byte(name), Value: []byte(value)})
		default:
			message.Headers[name] = value
			if isBinary {
				exact.Binary = append(exact.Binary, stem)
			}
		}
	}
	for name, value := range map[string]string{
		headers.Redrive: o.copyOf(letter, message.Topic, age).String(),
		headers.Restore: headers.Encode(exact),
		headers.OnWire:  headers.Encode(wire),
	} {
		if value != "" {
			message.Headers[name] = value
		}
	}
	if !letter.ClaimID.IsZero() {
		message.Headers[HeaderRedriven] = letter.ClaimID.String()
	}
	if from["nats_stream"] != "" {
		message.Delay = max(0, Resending-age)
	}
	return message, nil
}

// copyOf says whom a redriven message is for.
func (o RedriveOrder) copyOf(letter StoredLetter, topic string, age time.Duration) headers.Copy {
	sent := headers.Copy{Topic: topic}
	if !letter.LastAt.IsZero() {
		sent.At = letter.LastAt.Add(age)
	}
	if letter.MessageID != "" {
		sent.ID = headers.Digest(letter.MessageID)
	}
	own := []string{topicOf(letter), letter.Metadata["amqp_routing_key"], letter.Metadata["amqp_exchange"]}
	if own[0] == "" || slices.Contains(own, topic) {
		sent.Consumer = letter.Consumer.Name
	}
	return sent
}

// storable returns an id or a key that the outbox takes. If that is a stand-in, it also returns the original.
func storable(text string) (stored string, exact []byte) {
	if checkText("", text) == nil {
		return text, nil
	}
	return headers.Digest(text), []byte(text)
}

func orderingKeyOf(from map[string]string) string {
	for _, name := range orderingKeys {
		if _, binary, is := binaryIn(from, name+headers.Base64); is {
			return binary
		}
		if from[name] != "" {
			return from[name]
		}
	}
	return ""
}

// binaryIn undoes what the subscribers of Kafka and AMQP do to a value that is not text.
func binaryIn(from map[string]string, name string) (stem, value string, is bool) {
	stem, is = strings.CutSuffix(name, headers.Base64)
	if _, taken := from[stem]; !is || taken || from["kafka_offset"]+from["amqp_redelivered"] == "" {
		return "", "", false
	}
	decoded, err := base64.StdEncoding.DecodeString(from[name])
	return stem, string(decoded), err == nil && (!utf8.Valid(decoded) || slices.Contains(decoded, 0))
}

// wireOf returns what only a sink for the letter's broker can restore.
func wireOf(from map[string]string) headers.Wire {
	wire := headers.Decode[headers.Wire](from[headers.OnWire])
	partition, err := strconv.Atoi(from["kafka_partition"])
	if err != nil || partition < 0 || cmp.Or(wire.Broker, headers.Kafka) != headers.Kafka {
		return wire
	}
	key, text := from["kafka_key"]
	_, binary := from["kafka_key"+headers.Base64]
	wire.Broker = headers.Kafka
	wire.Record = &headers.Record{Topic: from["kafka_topic"], Partition: partition, NullKey: !text && !binary, EmptyKey: text && key == ""}
	return wire
}

// topicOf returns the topic that the letter's message came from. It prefers the NATS subject, because a subscription
// names a stream or a pattern, which cannot be published to.
func topicOf(letter StoredLetter) string {
	if subject := letter.Metadata["nats_subject"]; subject != "" && letter.Metadata["kafka_topic"] == "" {
		return subject
	}
	return cmp.Or(letter.Topic, letter.Metadata["kafka_topic"])
}
