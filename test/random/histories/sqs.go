//go:build !nosqs

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// -against leaves this file out.
func init() { onSQS = newQueues }

// queues carries the stream over SQS. Each group has a FIFO queue, as if it had subscribed to a topic of SNS.
type queues struct {
	bed    *bed
	broker sqs.Broker
	sink   outbox.Sink

	mu     sync.Mutex // guards the rest
	byName map[string]sqstest.Queue
	loaded map[string]int64 // the last offset that each has got
}

func newQueues(ctx context.Context, b *bed) (carrier, error) {
	client, err := sqstest.NewClient(nil)
	if err != nil {
		return nil, err
	}
	client = sdk.New(client.Options(), func(o *sdk.Options) {
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("asStream", asStream), middleware.Before)
		})
	})
	q := &queues{bed: b, broker: sqs.Broker{Client: client}, byName: map[string]sqstest.Queue{}, loaded: map[string]int64{}}
	sending, err := q.broker.Connect(ctx, broker.Service{Logger: silent})
	if err == nil {
		q.sink, err = sending.Sink(ctx)
	}
	return q, err
}

// asStream puts all messages into one group, since the judge knows one order. It also keeps receives from waiting: one that is
// abandoned would hide the next message.
func asStream(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	switch asked := in.Parameters.(type) {
	case *sdk.SendMessageBatchInput:
		for i := range asked.Entries {
			asked.Entries[i].MessageGroupId = new("all")
		}
	case *sdk.ReceiveMessageInput:
		asked.WaitTimeSeconds = 0
	}
	return next.HandleInitialize(ctx, in)
}

func (q *queues) of(ctx context.Context, group string) (_ sqstest.Queue, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, has := q.byName[group]; !has {
		q.byName[group], err = sqstest.Create(ctx, q.broker.Client, "oncebox_"+rand.Text()+".fifo", nil)
	}
	return q.byName[group], err
}

func (q *queues) load(ctx context.Context, group string) error {
	queue, err := q.of(ctx, group)
	if err != nil {
		return err
	}
	var one store.Outgoing
	rows, _ := q.bed.pool.Query(ctx, `SELECT "offset", uuid, payload, metadata FROM watermill_events WHERE "offset" > $1 ORDER BY 1`, q.loaded[group])
	_, err = pgx.ForEachRow(rows, []any{&one.Number, &one.ID, &one.Payload, &one.Headers}, func() error {
		sent := one
		sent.Topic, sent.Key, sent.Headers = queue.Name, one.Headers[outbox.MetadataKey], maps.Clone(one.Headers)
		delete(sent.Headers, outbox.MetadataKey)
		q.loaded[group], one.Headers = one.Number, nil
		return errors.Join(q.sink.Publish(ctx, outbox.Page{Messages: []store.Outgoing{sent}})...)
	})
	return err
}

const noteRead = `
INSERT INTO watermill_offsets_events VALUES ($1, $2, '1') ON CONFLICT (consumer_group) DO UPDATE SET offset_acked = excluded.offset_acked`

func (q *queues) noteRead(ctx context.Context, group string) error {
	queue, err := q.of(ctx, group)
	if err != nil {
		return err
	}
	if left, err := queue.Len(ctx); left > 0 || err != nil {
		return err
	}
	return q.bed.exec(ctx, noteRead, group, q.loaded[group])
}

func (q *queues) remove(ctx context.Context) (err error) {
	for _, one := range q.byName {
		err = errors.Join(err, one.Delete(ctx))
	}
	return err
}

func (q *queues) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	return &queuesOfService{queues: q, service: service}, nil
}

type queuesOfService struct {
	*queues
	service broker.Service
	opened  []broker.Connection
}

func (*queuesOfService) Horizon(context.Context, string) (time.Duration, error) { return 4 * day, nil }

// Subscribe connects anew, since a connection reads a queue only once.
func (c *queuesOfService) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	queue, err := c.of(ctx, to.Group)
	if err != nil {
		return nil, err
	}
	one, err := c.broker.Connect(ctx, c.service)
	if err != nil {
		return nil, err
	}
	c.opened, to.Group, to.Topic = append(c.opened, one), queue.Name, queue.Name
	return one.Subscribe(ctx, to)
}

func (*queuesOfService) Sink(context.Context) (outbox.Sink, error) {
	return nil, fmt.Errorf("a history has no relay: %w", errors.ErrUnsupported)
}

func (c *queuesOfService) Close() (err error) {
	for _, one := range c.opened {
		err = errors.Join(err, one.Close())
	}
	return err
}
