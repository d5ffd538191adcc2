package consumer

import "time"

// Delivery is a message as a broker's own client has received it, for package loop. The functions of [Config], such as Key, see it as a
// message of Watermill. Nothing in it is changed.
type Delivery struct {
	// Topic is not used: a consumer has the topic that its service was given.
	Topic string
	// ID is the key of [MessageUUID]. It must be the same on every delivery. Defaults to the ID that Watermill or a relay has put
	// into the headers, or to Nats-Msg-Id.
	ID string
	// OrderingKey is the key that it was sent with, such as that of a Kafka record. The messages of one key stay in order. Optional.
	OrderingKey string
	// Payload is the message's body.
	Payload []byte
	// Metadata has all its headers. They carry the trace, and say for which consumer a redriven copy is.
	Metadata map[string]string
	// Sent is the broker's timestamp, which must be the same on every delivery. Without it, a message runs again if its
	// claim was swept or lost.
	Sent time.Time
}
