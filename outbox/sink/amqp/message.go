package amqp

import (
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const (
	// HeaderKey is the header that carries the ordering key, if any, for example for a consistent-hash exchange.
	HeaderKey = outbox.MetadataKey
	// headerUUID is where Watermill's subscribers look for a message's UUID.
	headerUUID = "_watermill_message_uuid"
	// brokers is the prefix of the header names that package consumer/amqp uses for the broker's own fields.
	brokers = "amqp_"
	// maxShort is AMQP's limit for a routing key, a message id and the name of a header, in bytes.
	maxShort = 255
	// Overhead of the header frame, in bytes. Per frame: 8 of framing, then class, weight, body size,
	// flags, delivery mode and table length. Per header: name length, type and value length.
	perFrame    = 8 + 2 + 2 + 8 + 2 + 1 + 4
	perProperty = 1
	perHeader   = 1 + 1 + 4
)

// addressed is a message, and where it goes.
type addressed struct {
	exchange, routingKey string
	content              amqp.Publishing
	mandatory            bool
	// headers is the size of the frame that holds the properties and the headers, in bytes.
	headers int
}

// address converts and routes a message. It rejects one that AMQP can't carry.
func (c Config) address(one store.Outgoing) (addressed, error) {
	made := addressed{content: amqp.Publishing{
		MessageId: one.ID, DeliveryMode: amqp.Persistent, Timestamp: one.At, Body: one.Payload, Headers: amqp.Table{headerUUID: one.ID},
	}}
	made.exchange, made.routingKey = c.Route(one)
	if one.Key != "" {
		made.content.Headers[HeaderKey] = one.Key
	}
	wire := headers.WireOf(one.Headers, headers.AMQP)
	for name, value := range one.Headers {
		switch {
		case name == brokers+"content_type":
			made.content.ContentType = value
		case name == brokers+"correlation_id":
			made.content.CorrelationId = value
		case name == brokers+"type":
			made.content.Type = value
		case name == headerUUID, name == headers.OnWire, strings.HasPrefix(name, brokers), wire.Replaces(name):
		default:
			made.content.Headers[name] = value
		}
	}
	restore(&made.content, wire)
	redriven := one.Headers[headers.Redrive]+one.Headers[store.HeaderRedriven] != ""
	if made.mandatory = redriven || !c.AllowUnroutable; !redriven && c.Properties != nil {
		c.Properties(one, &made.content)
		if made.content.Headers.Validate() != nil {
			return made, dedup.Permanent(errors.New("Properties: a header has a type that AMQP lacks"))
		}
	}
	return made, made.check()
}

func (a *addressed) check() error {
	a.headers = perFrame
	for i, one := range [...]struct{ name, value string }{
		{"exchange", a.exchange}, {"routing key", a.routingKey}, {"id", a.content.MessageId}, {"content type", a.content.ContentType},
		{"correlation id", a.content.CorrelationId}, {"type", a.content.Type},
		{"content encoding", a.content.ContentEncoding}, {"reply to", a.content.ReplyTo}, {"app id", a.content.AppId},
		{"expiration", a.content.Expiration}, {"user id", a.content.UserId},
	} {
		if len(one.value) > maxShort {
			return dedup.Permanent(fmt.Errorf("%s: %d bytes are more than AMQP's %d", one.name, len(one.value), maxShort))
		}
		if i >= 2 && one.value != "" { // the first two are in a frame of their own
			a.headers += perProperty + len(one.value)
		}
	}
	for name, value := range a.content.Headers {
		if len(name) > maxShort {
			return dedup.Permanent(fmt.Errorf("name of a header: %d bytes are more than AMQP's %d", len(name), maxShort))
		}
		a.headers += perHeader + len(name) + sizeOf(value)
	}
	if a.content.Priority != 0 {
		a.headers++
	}
	if !a.content.Timestamp.IsZero() {
		a.headers += 8
	}
	return nil
}
