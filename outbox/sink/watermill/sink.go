package watermill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/wiring"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// MetadataKey carries the ordering key, for marshalers that make a partition key of it.
const MetadataKey = outbox.MetadataKey

// ErrUnconfirmed means that a publisher returns before the broker has confirmed, so that messages could be lost.
var ErrUnconfirmed = errors.New("publisher does not wait until the broker has confirmed")

// Config is the configuration of a sink. The zero value is ready to use.
type Config struct {
	// InFlight is the maximum number of concurrent Publish calls per bucket, at most one per ordering key. Set it
	// to 1 for a publisher that is not safe for concurrent use: then all buckets take turns, too. Defaults to 16.
	InFlight int
	// PublishTimeout is how long to wait for a Publish call before the broker is considered unavailable. A
	// call that hangs keeps running, so its message may be published twice. Defaults to 10 s.
	PublishTimeout time.Duration
	// IsOutage reports whether an error means that the broker currently accepts no messages. Other
	// errors count against a message only while other messages of its topic succeed. An unrecognised
	// outage therefore loses nothing, but parks all messages, which is slower.
	//
	// The default recognises network errors, timeouts, and Redis or SQL servers that are read-only,
	// full, starting or stopping. Their errors for a missing permission or table are an outage of one
	// topic, unless IsOutage returns true for them.
	IsOutage func(error) bool
	// AllowUnconfirmed accepts a publisher that is known to return before the broker has
	// confirmed: messages may be lost. Defaults to false.
	AllowUnconfirmed bool
}

// Sink publishes through a Watermill Publisher. It is safe for concurrent use.
type Sink struct {
	publisher message.Publisher
	config    Config
	turn      chan struct{} // held during each call if InFlight is 1
}

var _ outbox.Sink = (*Sink)(nil)

// New returns a sink for publisher, or [ErrUnconfirmed] if it is known not to wait for confirmation.
func New(publisher message.Publisher, config Config) (*Sink, error) {
	if publisher == nil {
		return nil, errors.New("new Watermill sink: publisher: missing")
	}
	if config.InFlight == 0 {
		config.InFlight = 16
	}
	if config.PublishTimeout == 0 {
		config.PublishTimeout = 10 * time.Second
	}
	if config.InFlight < 1 || config.PublishTimeout < 0 {
		return nil, fmt.Errorf("new Watermill sink: InFlight, PublishTimeout: %d and %v are not positive", config.InFlight, config.PublishTimeout)
	}
	if config.IsOutage == nil {
		config.IsOutage = isAway
	}
	if unmet := wiring.CheckPublisher(publisher); unmet != nil && !config.AllowUnconfirmed {
		return nil, fmt.Errorf("new Watermill sink: %w: %w; if you have, set AllowUnconfirmed in the sink's Config, which is the Sink of a pubsub.Broker", ErrUnconfirmed, unmet)
	}
	return &Sink{publisher: publisher, config: config, turn: make(chan struct{}, 1)}, nil
}

// Publish sends a page; see [outbox.Sink].
func (s *Sink) Publish(ctx context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, s.config.InFlight, func(one store.Outgoing) error {
		return s.publish(ctx, one)
	})
}

// publish bounds one call, which has no context of its own.
func (s *Sink) publish(ctx context.Context, one store.Outgoing) error {
	msg := message.NewMessage(one.ID, one.Payload)
	for name, value := range one.Headers {
		msg.Metadata.Set(name, value)
	}
	delete(msg.Metadata, headers.OnWire)
	if len(one.Payload) > 0 {
		delete(msg.Metadata, headers.Tombstone)
	} else if one.Headers[headers.Tombstone] == "true" {
		msg.Payload = nil
	}
	if one.Key != "" {
		msg.Metadata.Set(MetadataKey, one.Key)
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.PublishTimeout)
	defer cancel()
	msg.SetContext(ctx)
	done := make(chan error, 1)
	go func() { done <- s.call(ctx, one.Topic, msg) }()
	select {
	case err := <-done:
		switch {
		case err == nil:
			return nil
		case s.config.IsOutage(err):
			return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
		case isShut(err):
			return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, err)
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: publisher has not answered: %w", outbox.ErrOutage, context.Cause(ctx))
	}
}

func (s *Sink) call(ctx context.Context, topic string, msg *message.Message) (err error) {
	if s.config.InFlight == 1 {
		select {
		case s.turn <- struct{}{}:
			defer func() { <-s.turn }()
		case <-ctx.Done():
			return fmt.Errorf("%w: publisher is busy: %w", outbox.ErrOutage, context.Cause(ctx))
		}
	}
	defer func() {
		if recover() != nil {
			err = errors.New("publisher panicked")
		}
	}()
	return s.publisher.Publish(topic, msg)
}
