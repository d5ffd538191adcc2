package outbox

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/destination"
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

	named sync.Once
	name  string
}

var _ message.Publisher = (*Publisher)(nil)

var errNoStore = errors.New("publish: store: missing")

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
		return errNoStore
	}
	for i, msg := range msgs {
		if arrived := destination.ProbeOf[*message.Message](msg.Context()); arrived != nil {
			arrived(topic, msg)
			continue
		}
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

// String returns the name that a router has for the publisher, by which a consumer finds it for the messages that a handler returns. That is
// "outbox.Publisher", with a number if the process has several.
func (p *Publisher) String() string {
	p.named.Do(func() {
		to, config := p.to, p.config
		name, forget := destination.Register("outbox.Publisher", func(ctx context.Context, topic string, events []*message.Message) error {
			if to == nil {
				return errNoStore
			}
			encoded, err := config.EncodeAll(ctx, topic, events...)
			if err != nil {
				return fmt.Errorf("send: %w", err)
			}
			return rebuild.Append(ctx, to, encoded...)
		})
		p.name = name
		runtime.AddCleanup(p, func(forget func()) { forget() }, forget)
	})
	return p.name
}

// Close does nothing: the router closes its publishers while handlers still run.
func (p *Publisher) Close() error { return nil }
