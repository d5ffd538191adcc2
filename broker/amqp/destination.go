package amqp

import (
	"cmp"
	"context"
	"errors"
	"strings"

	rabbitmq "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// Destination names the host and the virtual host; see [destination.Named].
func (c *connection) Destination(context.Context) destination.Broker {
	address, _ := rabbitmq.ParseURI(c.config.URL) // Connect has checked it
	return destination.Broker{
		Kind: destination.RabbitMQ, Hosts: destination.Hosts(c.config.URL), Space: cmp.Or(c.config.Connection.Vhost, address.Vhost),
		OwnRoute: c.ownRoute || c.config.Sink.Properties != nil,
	}
}

// Refuse rejects a header that the sink would leave out, unless the program's own route may read it; see [destination.Refusing].
func (c *connection) Refuse(message store.Message) error {
	if c.ownRoute || c.config.Sink.Properties != nil {
		return nil
	}
	for name := range message.Headers {
		switch strings.TrimSuffix(name, headers.Base64) {
		case amqp.MetadataExchange, amqp.MetadataRoutingKey, amqp.MetadataRedelivered, amqp.MetadataMessageID, amqp.MetadataTimestamp:
			// A handler has passed on what describes its own delivery. The next one gets new values.
		case amqp.MetadataContentType, amqp.MetadataCorrelationID, amqp.MetadataType:
		default:
			if strings.HasPrefix(name, "amqp_") {
				return errors.New("Headers: a name that begins with amqp_ is not sent to RabbitMQ: rename that header")
			}
		}
	}
	return nil
}
