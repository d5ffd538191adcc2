//go:build !noredis

package brokers

import (
	"context"
	"errors"

	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/redis/go-redis/v9"

	streams "github.com/oncebox/oncebox/consumer/redis"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
)

func init() { openers[Redis] = openRedis }

type redisBroker struct {
	options *redis.Options
	client  *redis.Client
}

func openRedis(ctx context.Context, at Addresses) (Broker, error) {
	options, err := redis.ParseURL(at.Redis)
	if err != nil {
		return nil, errors.New("address: is not a URL of Redis") // the error would show it
	}
	b := &redisBroker{options, redis.NewClient(options)}
	return b, b.client.Ping(ctx).Err()
}

func (b *redisBroker) Make(ctx context.Context, topic string) error {
	return b.client.XGroupCreateMkStream(ctx, topic, Group, "0").Err()
}

func (b *redisBroker) Remove(ctx context.Context, topic string) error {
	return b.client.Del(ctx, topic).Err()
}

func (b *redisBroker) Publish(ctx context.Context, topic string, messages ...Message) error {
	for _, one := range messages {
		values := map[string]any{"payload": one.Payload}
		for name, value := range one.Headers {
			values[name] = value
		}
		if err := b.client.XAdd(ctx, &redis.XAddArgs{Stream: topic, Values: values}).Err(); err != nil {
			return err
		}
	}
	return nil
}

func (b *redisBroker) Subscriber(_ string, r Reading) (message.Subscriber, error) {
	config := redisstream.SubscriberConfig{
		Client:        redis.NewClient(b.options), // which it closes
		ConsumerGroup: Group, MaxIdleTime: r.Back, ClaimInterval: r.Back / 2, NackResendSleep: r.NackDelay,
		Unmarshaller: streams.Unmarshaler{Watermill: redisstream.DefaultMarshallerUnmarshaller{}}, DisableIndefiniteInitialBlock: true,
	}
	return redisstream.NewSubscriber(config, r.Logger)
}

func (b *redisBroker) Progress(ctx context.Context, topic string) (done, total int, err error) {
	stored, err := b.client.XLen(ctx, topic).Result()
	if err != nil {
		return 0, 0, err
	}
	groups, err := b.client.XInfoGroups(ctx, topic).Result()
	for _, one := range groups {
		done += int(one.EntriesRead - one.Pending)
	}
	return done, int(stored), err
}

func (b *redisBroker) Rewind(ctx context.Context, topic string) error {
	if err := b.client.XGroupDestroy(ctx, topic, Group).Err(); err != nil {
		return err
	}
	return b.client.XGroupCreate(ctx, topic, Group, "0").Err()
}

func (b *redisBroker) Redeliver(context.Context, string) error { return nil }

func (b *redisBroker) Sink(context.Context) (outbox.Sink, func(), error) {
	publisher, err := redisstream.NewPublisher(redisstream.PublisherConfig{Client: b.client}, nil)
	if err != nil {
		return nil, nil, err
	}
	to, err := sink.New(publisher, sink.Config{})
	return to, func() {}, err
}

func (b *redisBroker) Read(ctx context.Context, topic string) (payloads [][]byte, err error) {
	stored, err := b.client.XRange(ctx, topic, "-", "+").Result()
	for _, one := range stored {
		payload, _ := one.Values["payload"].(string)
		payloads = append(payloads, []byte(payload))
	}
	return payloads, err
}

func (b *redisBroker) Close() { _ = b.client.Close() }
