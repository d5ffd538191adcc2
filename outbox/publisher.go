package outbox

import (
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/store"
)

// Publisher is a message.Publisher that stores messages in the transaction of the handler
// that publishes them. It is safe for concurrent use.
//
// Leave a message's UUID empty, so that it gets an ID that is the same on every run of the handler. For a bus of
// package cqrs, give the marshaler a NewUUID that returns "". A bus sets no ordering key, and the partition key of
// your broker's marshaler does not reach the outbox. If order matters, set [Config].Key.
type Publisher struct {
	to     store.Appender
	config Config
}

var _ message.Publisher = (*Publisher)(nil)

// NewPublisher returns a publisher with the zero [Config].
func NewPublisher(to store.Appender) *Publisher { return &Publisher{to: to} }

// NewPublisherWith returns a publisher that converts messages according to config.
func NewPublisherWith(to store.Appender, config Config) *Publisher {
	return &Publisher{to: to, config: config}
}

// Publish stores each message in the transaction that its context carries, so call msg.SetContext with the context
// of the message being handled. It returns [store.ErrNoTx] if there is no transaction, and [store.ErrTxClosed]
// after the handler has returned. It stops at the first error; earlier messages remain stored.
func (p *Publisher) Publish(topic string, msgs ...*message.Message) error {
	if p.to == nil {
		return errors.New("publish: store: missing")
	}
	for i, msg := range msgs {
		encoded, err := p.config.Encode(msg.Context(), topic, msg)
		if err == nil {
			err = rebuild.Append(msg.Context(), p.to, encoded)
		}
		if err != nil {
			return fmt.Errorf("publish message %d of %d: %w", i+1, len(msgs), err)
		}
	}
	return nil
}

// Close does nothing: the router closes its publishers while handlers still run.
func (p *Publisher) Close() error { return nil }
