//go:build !nosqs

package brokers

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

func init() { openers[SQS], openers[SQSFIFO] = openSQS, openSQS }

type sqsBroker struct {
	client *sdk.Client

	mu        sync.Mutex           // guards the rest
	urls      map[string]string    // by topic
	published map[string][]Message // by topic
	members   []*sqstest.Wire
}

func openSQS(context.Context, Addresses) (Broker, error) {
	client, err := sqstest.NewClient(nil)
	return &sqsBroker{client: client, urls: make(map[string]string), published: make(map[string][]Message)}, err
}

func (b *sqsBroker) queue(ctx context.Context, topic string) (sqstest.Queue, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.urls[topic] == "" {
		named, err := b.client.GetQueueUrl(ctx, &sdk.GetQueueUrlInput{QueueName: &topic})
		if err != nil {
			return sqstest.Queue{}, err
		}
		b.urls[topic] = *named.QueueUrl
	}
	return sqstest.Queue{Name: topic, URL: b.urls[topic], Client: b.client}, nil
}

func (b *sqsBroker) Make(ctx context.Context, topic string) error {
	_, err := sqstest.Create(ctx, b.client, topic, nil)
	return err
}

func (b *sqsBroker) Remove(ctx context.Context, topic string) error {
	q, err := b.queue(ctx, topic)
	if err != nil {
		return err
	}
	return q.Delete(ctx)
}

// Publish lets a FIFO queue drop no duplicate. An empty payload, which SQS refuses, becomes "{}".
func (b *sqsBroker) Publish(ctx context.Context, topic string, messages ...Message) error {
	q, err := b.queue(ctx, topic)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(messages, 10) {
		request := &sdk.SendMessageBatchInput{QueueUrl: &q.URL}
		for i, one := range some {
			entry := types.SendMessageBatchRequestEntry{
				Id: new(strconv.Itoa(i)), MessageBody: new(cmp.Or(string(one.Payload), "{}")), MessageAttributes: make(map[string]types.MessageAttributeValue),
			}
			for name, value := range one.Headers {
				entry.MessageAttributes[name] = types.MessageAttributeValue{DataType: new("String"), StringValue: &value}
			}
			if strings.HasSuffix(topic, ".fifo") {
				entry.MessageGroupId, entry.MessageDeduplicationId = new(cmp.Or(one.Key, rand.Text())), new(rand.Text())
			}
			request.Entries = append(request.Entries, entry)
		}
		if said, err := b.client.SendMessageBatch(ctx, request); err != nil || len(said.Failed) > 0 {
			return errors.Join(errors.New("message was not confirmed"), err)
		}
		b.mu.Lock()
		b.published[topic] = append(b.published[topic], some...)
		b.mu.Unlock()
	}
	return nil
}

func (b *sqsBroker) Subscriber(_ string, r Reading) (message.Subscriber, error) {
	wire := new(sqstest.Wire)
	client, err := sqstest.NewClient(wire)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.members = append(b.members, wire)
	return sqs.NewSubscriber(sqs.Config{Client: client, Concurrency: r.Concurrency, Batch: r.Batch, Visibility: r.Back, NackDelay: r.NackDelay, Logger: r.Logger})
}

func (b *sqsBroker) publishedTo(topic string) []Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.published[topic]
}

func (b *sqsBroker) Progress(ctx context.Context, topic string) (done, total int, err error) {
	total = len(b.publishedTo(topic))
	q, err := b.queue(ctx, topic)
	if err != nil {
		return 0, total, err
	}
	left, err := q.Len(ctx)
	if err != nil {
		return 0, total, err
	}
	return total - left, total, nil
}

// Rewind publishes what was published once more, since a queue keeps nothing.
func (b *sqsBroker) Rewind(ctx context.Context, topic string) error {
	return b.Publish(ctx, topic, b.publishedTo(topic)...)
}

// Redeliver keeps the present members from extending the visibility of their messages.
func (b *sqsBroker) Redeliver(context.Context, string) error {
	b.cut(func(asked sqstest.Request) bool { return asked.Operation == "ChangeMessageVisibilityBatch" })
	return nil
}

// Interrupt is the role [Interrupter].
func (b *sqsBroker) Interrupt(lasts time.Duration) {
	began := time.Now()
	b.cut(func(sqstest.Request) bool { return time.Since(began) < lasts })
}

func (b *sqsBroker) cut(befalls func(sqstest.Request) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, wire := range b.members {
		wire.Inject(func(asked sqstest.Request) sqstest.Fault {
			if befalls(asked) {
				return sqstest.Unsent
			}
			return ""
		})
	}
}

func (b *sqsBroker) Sink(context.Context) (outbox.Sink, func(), error) {
	to, err := sqs.NewSink(b.client)
	return to, func() {}, err
}

func (b *sqsBroker) Read(ctx context.Context, topic string) (payloads [][]byte, err error) {
	q, err := b.queue(ctx, topic)
	if err != nil {
		return nil, err
	}
	all, err := q.Drain(ctx)
	for _, one := range all {
		payloads = append(payloads, []byte(*one.Body))
	}
	return payloads, err
}

func (b *sqsBroker) Close() {}
