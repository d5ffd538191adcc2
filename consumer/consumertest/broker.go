package consumertest

import (
	"context"
	"maps"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer/internal/membroker"
	"github.com/oncebox/oncebox/internal/memlog"
)

// Broker is a broker in memory, on which whole services run without a server. With store/memory, they can run in the simulated
// time of package testing/synctest; set their Config.NoSignals there, or Go crashes.
// The zero value is ready, is safe for concurrent use, and must not be copied after its first use.
//
// It behaves as broker/nats does with Create, and delivers the same metadata: every consumer of a topic gets each message, a
// consumer's position outlasts its service, and messages can be delivered for 7 days. If several services run one consumer, one
// of them reads and the others stand by. Topics have no wildcards, messages have no size limit, and their memory is never freed.
type Broker struct {
	brokerHandle //nolint:unused // package memlog reaches it by an unexported method
}

// brokerHandle is an alias, so that embedding it adds no exported field.
type brokerHandle = memlog.Handle //nolint:unused // as above

// Connect implements [broker.Broker]. A service calls it.
func (b *Broker) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	return membroker.Connect(memlog.ClientOf(b), service)
}

// Send stores a copy of a producer's message in a topic, and does not wait for its consumers. A message that is sent twice is
// delivered twice. A service's Encode makes a message of a value. msg must not be nil.
func (b *Broker) Send(topic string, msg *message.Message) {
	memlog.ClientOf(b).Log().Send(topic, memlog.Message{ID: msg.UUID, Metadata: msg.Metadata, Payload: msg.Payload})
}

// Messages returns copies of all messages that were ever sent or published to a topic, in their order.
func (b *Broker) Messages(topic string) []*message.Message {
	stored := memlog.ClientOf(b).Log().Stored(topic)
	messages := make([]*message.Message, len(stored))
	for i, one := range stored {
		messages[i] = message.NewMessage(one.ID, one.Payload)
		maps.Copy(messages[i].Metadata, one.Metadata)
	}
	return messages
}
