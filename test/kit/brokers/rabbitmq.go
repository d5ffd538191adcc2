//go:build !norabbitmq

package brokers

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
)

func init() { openers[RabbitMQ] = openRabbitMQ }

type rabbitBroker struct {
	at   Addresses
	conn *amqp091.Connection

	mu        sync.Mutex // guards the rest
	channel   *amqp091.Channel
	published map[string][]Message // by topic
	samples   map[string]samples   // by topic, since the last publish
}

func openRabbitMQ(_ context.Context, at Addresses) (Broker, error) {
	conn, err := amqp091.Dial(at.RabbitMQ)
	if err != nil {
		return nil, err
	}
	channel, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	return &rabbitBroker{at: at, conn: conn, channel: channel, published: make(map[string][]Message), samples: make(map[string]samples)}, channel.Confirm(false)
}

func (b *rabbitBroker) Make(_ context.Context, topic string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.channel.QueueDeclare(topic, true, false, false, false, amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum})
	return err
}

func (b *rabbitBroker) Remove(_ context.Context, topic string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.channel.QueueDelete(topic, false, false, false)
	return err
}

func (b *rabbitBroker) Publish(ctx context.Context, topic string, messages ...Message) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.samples, topic)
	confirms := make([]*amqp091.DeferredConfirmation, len(messages))
	for i, one := range messages {
		headers := make(amqp091.Table, len(one.Headers))
		for name, value := range one.Headers {
			headers[name] = value
		}
		var err error
		confirms[i], err = b.channel.PublishWithDeferredConfirmWithContext(ctx, "", topic, true, false,
			amqp091.Publishing{Headers: headers, Body: one.Payload, DeliveryMode: amqp091.Persistent})
		if err != nil {
			return err
		}
	}
	for i, one := range confirms {
		if acked, err := one.WaitContext(ctx); err != nil || !acked {
			return errors.Join(errors.New("message was not confirmed"), err)
		}
		b.published[topic] = append(b.published[topic], messages[i])
	}
	return nil
}

func (b *rabbitBroker) Subscriber(topic string, r Reading) (message.Subscriber, error) {
	config := amqp.Config{
		URL: b.at.RabbitMQ, Queue: topic, Concurrency: r.Concurrency, OrderingKey: r.OrderingKey, Batch: r.Batch, NackDelay: r.NackDelay, Logger: r.Logger,
	}
	if r.OrderingKey != nil { // a standby takes over from a frozen member after two or three heartbeats
		config.Connection.Heartbeat = r.Back
	}
	return amqp.NewSubscriber(config)
}

// samples counts the different statistics of a queue that were read. A quorum queue reports them every five seconds, and its
// count of reductions, which is Erlang's measure of work, differs each time.
type samples struct {
	count      int
	reductions int64
}

// freshSample is the first sample that was surely taken after the counting began. The first may be old, and so may the second:
// the management API collects them on a timer of its own.
const freshSample = 3

// Progress counts acks. The broker forgets some that come just before their connection ends. Then statistics that are younger
// than the last publish must show a queue without messages, ready or delivered.
func (b *rabbitBroker) Progress(ctx context.Context, topic string) (done, total int, err error) {
	var queue struct {
		Messages   int   `json:"messages"`
		Reductions int64 `json:"reductions"` // 0 until the first sample
		Stats      struct {
			Ack int `json:"ack"`
		} `json:"message_stats"`
	}
	err = b.manage(ctx, http.MethodGet, "/api/queues/%2F/"+topic, &queue)
	b.mu.Lock()
	defer b.mu.Unlock()
	total = len(b.published[topic])
	if err != nil {
		return 0, total, err
	}
	if seen := b.samples[topic]; queue.Reductions != 0 && queue.Reductions != seen.reductions {
		b.samples[topic] = samples{seen.count + 1, queue.Reductions}
	}
	if queue.Messages > 0 || b.samples[topic].count < freshSample {
		return queue.Stats.Ack, total, nil
	}
	return total, total, nil
}

// Rewind publishes what was published once more: a queue keeps nothing, so it comes from a backup.
func (b *rabbitBroker) Rewind(ctx context.Context, topic string) error {
	b.mu.Lock()
	all := b.published[topic]
	b.mu.Unlock()
	return b.Publish(ctx, topic, all...)
}

// Redeliver closes the connections of the members, once the management API knows of them.
func (b *rabbitBroker) Redeliver(ctx context.Context, topic string) error {
	for {
		var consumers []struct {
			Queue struct {
				Name string `json:"name"`
			} `json:"queue"`
			Channel json.RawMessage `json:"channel_details"` // an empty list or object at first
		}
		if err := b.manage(ctx, http.MethodGet, "/api/consumers/%2F", &consumers); err != nil {
			return err
		}
		closed := false
		for _, one := range consumers {
			var channel struct {
				Connection string `json:"connection_name"`
			}
			if one.Queue.Name != topic || json.Unmarshal(one.Channel, &channel) != nil || channel.Connection == "" {
				continue
			}
			if err := b.manage(ctx, http.MethodDelete, "/api/connections/"+url.PathEscape(channel.Connection), nil); err != nil {
				return err
			}
			closed = true
		}
		if closed {
			return nil
		}
	}
}

// manage calls the management API, and reads its answer if there is to be one.
func (b *rabbitBroker) manage(ctx context.Context, method, path string, answer any) error {
	request, err := http.NewRequestWithContext(ctx, method, b.at.RabbitMQManagement+path, nil)
	if err != nil {
		return errors.New("address of RabbitMQ's management API: is not a URL")
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return errors.Unwrap(err) // without the address, which holds a password
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return errors.New("management API: " + response.Status)
	}
	if answer == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(answer)
}

func (b *rabbitBroker) Sink(context.Context) (outbox.Sink, func(), error) {
	to, err := sink.New(sink.Config{URL: b.at.RabbitMQ})
	if err != nil {
		return nil, nil, err
	}
	return to, to.Close, nil
}

func (b *rabbitBroker) Read(_ context.Context, topic string) (payloads [][]byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for {
		one, found, err := b.channel.Get(topic, true)
		if err != nil || !found {
			return payloads, err
		}
		payloads = append(payloads, one.Body)
	}
}

func (b *rabbitBroker) Close() { _ = b.conn.Close() }
