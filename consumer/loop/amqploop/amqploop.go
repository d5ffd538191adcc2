// Package amqploop is for a loop on amqp091; see package loop.
package amqploop

import (
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
)

// Delivery returns a message as oncebox's own subscriber reads it; see [amqp.Unmarshal], which also has its error.
func Delivery(received amqp091.Delivery) (consumer.Delivery, error) {
	msg, err := amqp.Unmarshal(received)
	if err != nil {
		return consumer.Delivery{}, err
	}
	return consumer.Delivery{ID: msg.UUID, Payload: msg.Payload, Metadata: msg.Metadata, Sent: received.Timestamp}, nil
}
