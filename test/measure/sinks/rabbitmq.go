package main

import (
	"context"
	"errors"
	"os"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
)

// rabbitTarget is a queue of the run's own.
func rabbitTarget(queue string) (to target, err error) {
	conn, channel, err := dialAMQP()
	if err != nil {
		return to, err
	}
	const durable = true
	if _, err := channel.QueueDeclare(queue, durable, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}); err != nil {
		return to, errors.Join(err, conn.Close())
	}
	return target{
		name: "RabbitMQ", topic: queue,
		relays: []relayed{{"at least once", func(context.Context) (outbox.Sink, func(), error) {
			opened, err := sink.New(sink.Config{URL: os.Getenv("ONCEBOX_AMQP_URL")})
			if err != nil {
				return nil, nil, err
			}
			return opened, opened.Close, nil
		}}},
		dial: func(context.Context) (client, error) { return dialRabbit() },
		clear: func(context.Context) error {
			_, err := channel.QueuePurge(queue, false)
			return err
		},
		remove: func(context.Context) error {
			_, err := channel.QueueDelete(queue, false, false, false)
			return errors.Join(err, conn.Close())
		},
	}, nil
}

func dialAMQP() (*amqp.Connection, *amqp.Channel, error) {
	conn, err := amqp.Dial(os.Getenv("ONCEBOX_AMQP_URL"))
	if err != nil {
		return nil, nil, errors.New("ONCEBOX_AMQP_URL does not answer") // the error may tell the password
	}
	channel, err := conn.Channel()
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return conn, channel, nil
}

// rabbitInFlight is how many confirmations the raw client leaves open at once.
const rabbitInFlight = 4096

type rabbitClient struct {
	conn    *amqp.Connection
	channel *amqp.Channel

	mu      sync.Mutex // guards pending, and that it is in the order of publishing
	pending []*amqp.DeferredConfirmation
}

func dialRabbit() (client, error) {
	conn, channel, err := dialAMQP()
	if err != nil {
		return nil, err
	}
	return &rabbitClient{conn: conn, channel: channel}, channel.Confirm(false)
}

func (c *rabbitClient) send(ctx context.Context, one store.Message) error {
	headers := amqp.Table{"key": one.Key}
	for name, value := range one.Headers {
		headers[name] = value
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	const mandatory = true
	confirmation, err := c.channel.PublishWithDeferredConfirmWithContext(ctx, "", one.Topic, mandatory, false, amqp.Publishing{
		MessageId: one.ID, DeliveryMode: amqp.Persistent, Body: one.Payload, Headers: headers,
	})
	if err != nil {
		return err
	}
	c.pending = append(c.pending, confirmation)
	if len(c.pending) > rabbitInFlight {
		return c.first(ctx)
	}
	return nil
}

// first waits for the oldest confirmation.
func (c *rabbitClient) first(ctx context.Context) error {
	acked, err := c.pending[0].WaitContext(ctx)
	c.pending = c.pending[1:]
	if err == nil && !acked {
		err = errors.New("message was refused")
	}
	return err
}

func (c *rabbitClient) wait(ctx context.Context) error {
	for len(c.pending) > 0 {
		if err := c.first(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *rabbitClient) close() { _ = c.conn.Close() }
