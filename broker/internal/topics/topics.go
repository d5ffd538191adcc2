// Package topics holds what the brokers share: the subscribers that a connection has opened, and the topics that it has
// created.
package topics

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/outbox"
)

// Readers are the subscribers of a connection. The zero value has none.
type Readers struct{ all []message.Subscriber }

// Subscribe subscribes to a topic, and keeps the subscriber for Close.
func (r *Readers) Subscribe(ctx context.Context, sub message.Subscriber, topic string) (<-chan *message.Message, error) {
	r.all = append(r.all, sub)
	return sub.Subscribe(ctx, topic)
}

// Close closes all subscribers.
func (r *Readers) Close() error {
	wrong := make([]error, len(r.all))
	for i, one := range r.all {
		wrong[i] = one.Close()
	}
	return errors.Join(wrong...)
}

// Creator creates each topic once. It is safe for concurrent use.
type Creator struct {
	// Create creates a topic unless it exists. If it is nil, nothing is created.
	Create func(ctx context.Context, topic string) error

	done sync.Map
}

// Ensure creates the topic, unless that has succeeded before.
func (c *Creator) Ensure(ctx context.Context, topic string) error {
	if _, done := c.done.Load(topic); done || c.Create == nil {
		return nil
	}
	err := c.Create(ctx, topic)
	if err == nil {
		c.done.Store(topic, true)
	}
	return err
}

// EnsureAll tries once to create each topic of a page. The sink reports those that are still missing.
func (c *Creator) EnsureAll(ctx context.Context, page outbox.Page) {
	if c.Create == nil {
		return
	}
	tried := make(map[string]bool)
	for _, one := range page.Messages {
		if !tried[one.Topic] {
			tried[one.Topic] = true
			_ = c.Ensure(ctx, one.Topic)
		}
	}
}

// LogCreated says that a topic is new, since its name may be mistyped.
func LogCreated(ctx context.Context, logger *slog.Logger, topic string) {
	logger.InfoContext(ctx, "topic was missing, and is created", "topic", topic)
}
