package amqp

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [Config].
const (
	defaultPublishTimeout = 10 * time.Second
	defaultInFlight       = 1024
)

// Config is the configuration of a sink.
type Config struct {
	// URL is the server's address: amqp:// or amqps://, with user, password and virtual host. The user
	// needs the permission to write to the exchanges; the default one is called amq.default. Required.
	URL string
	// Connection holds further connection settings, such as TLS and the heartbeat. Its SASL is consulted for each new
	// connection, so credentials can be rotated. Its Recovery is ignored: the sink reconnects by itself. Optional.
	Connection amqp.Config
	// Route returns a message's exchange and routing key. Defaults to the default exchange with the
	// topic as routing key, which delivers to the queue of that name.
	Route func(store.Outgoing) (exchange, routingKey string)
	// AllowUnroutable lets the broker discard a message for which no queue is bound, as it does for a publisher that does not set
	// mandatory. The message then counts as published. A redriven one still waits for a queue, and so does any whose exchange is
	// missing. Defaults to false: the message waits in the outbox.
	AllowUnroutable bool
	// Properties may change a message before it is sent, such as its priority, expiration, timestamp or delivery mode, or give it
	// headers that are not text. It is not called for a redriven message, and must not change the bytes of the body. Optional.
	Properties func(store.Outgoing, *amqp.Publishing)
	// InFlight is the maximum number of unconfirmed messages, at most one per ordering key. Defaults to
	// 1024, because a confirmation takes many milliseconds.
	InFlight int
	// PublishTimeout is how long to wait for a confirmation or a connection before the broker is
	// considered unavailable. Defaults to 10 s.
	PublishTimeout time.Duration
}

func (c Config) withDefaults() Config {
	if c.Route == nil {
		c.Route = func(one store.Outgoing) (exchange, routingKey string) { return "", one.Topic }
	}
	if c.InFlight == 0 {
		c.InFlight = defaultInFlight
	}
	if c.PublishTimeout == 0 {
		c.PublishTimeout = defaultPublishTimeout
	}
	c.Connection.Recovery = nil // it would hide why a channel was closed
	if c.Connection.Dial == nil {
		c.Connection.Dial = reach.DialWithin(c.PublishTimeout)
	}
	c.Connection.Dial = gathered(c.Connection.Dial)
	return c
}

// validate keeps the URL out of its errors, since it may contain a password.
func (c Config) validate() error {
	var wrong []error
	if c.URL == "" {
		wrong = append(wrong, errors.New("URL: required"))
	} else if _, err := amqp.ParseURI(c.URL); err != nil {
		wrong = append(wrong, errors.New("URL: is not an address of AMQP"))
	}
	if c.InFlight < 0 {
		wrong = append(wrong, fmt.Errorf("InFlight: %d is negative", c.InFlight))
	}
	if c.PublishTimeout < 0 {
		wrong = append(wrong, fmt.Errorf("PublishTimeout: %v is negative", c.PublishTimeout))
	}
	return errors.Join(wrong...)
}
