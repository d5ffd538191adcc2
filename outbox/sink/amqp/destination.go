package amqp

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

type forRelay = destination.Handle

// destination tells where the sink publishes.
func (s *Sink) destination() forRelay {
	return destination.HandleOf(destination.Sink{Name: s.name, Answers: s.answers, Refuse: refuse, Route: func(message store.Outgoing) string {
		exchange, routingKey := s.config.Route(message)
		return fmt.Sprintf("exchange %q, routing key %q", exchange, routingKey)
	}})
}

// name has OwnRoute, since even the default route is not that of a service, whose topics are exchanges.
func (s *Sink) name(context.Context) destination.Broker {
	address, _ := amqp.ParseURI(s.config.URL) // New has checked it
	return destination.Broker{Kind: destination.RabbitMQ, Hosts: destination.Hosts(s.config.URL), Space: cmp.Or(s.config.Connection.Vhost, address.Vhost), OwnRoute: true}
}

// answers opens a channel, since a dead connection looks open until its third heartbeat.
func (s *Sink) answers(ctx context.Context) bool {
	current, err := s.session(ctx)
	if err != nil {
		return false
	}
	said := make(chan bool, 1)
	go func() { // the client takes no context
		channel, err := current.conn.Channel()
		said <- err == nil && channel.Close() == nil
	}()
	select {
	case answered := <-said:
		return answered
	case <-ctx.Done():
		return false
	}
}

// refuse rejects headers that RabbitMQ reserves, and properties that are too long.
func refuse(message store.Message) error {
	for name, value := range message.Headers {
		switch strings.TrimSuffix(name, headers.Base64) {
		case brokers + "content_type", brokers + "correlation_id", brokers + "type":
			if len(value) > maxShort {
				return fmt.Errorf("Headers: the value of %q has %d bytes, more than AMQP's %d", name, len(value), maxShort)
			}
		}
		if name == "CC" || name == "BCC" {
			return fmt.Errorf("Headers: the name %q is reserved on RabbitMQ", name)
		}
	}
	return nil
}
