package brokers

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
)

type natsBroker struct {
	conn *natsgo.Conn
	js   jetstream.JetStream
}

func openNATS(_ context.Context, at Addresses) (Broker, error) {
	conn, err := natsgo.Connect(at.NATS, natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1), natsgo.IgnoreAuthErrorAbort())
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	return &natsBroker{conn, js}, err
}

func (b *natsBroker) Make(ctx context.Context, topic string) error {
	_, err := b.js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Subjects: []string{topic}, MaxAge: 24 * time.Hour})
	return err
}

func (b *natsBroker) Remove(ctx context.Context, topic string) error {
	return b.js.DeleteStream(ctx, topic)
}

func (b *natsBroker) Publish(ctx context.Context, topic string, messages ...Message) error {
	for _, one := range messages {
		sent := natsgo.NewMsg(topic)
		for name, value := range one.Headers {
			sent.Header.Set(name, value)
		}
		sent.Data = one.Payload
		if _, err := b.js.PublishMsg(ctx, sent); err != nil {
			return err
		}
	}
	return nil
}

func (b *natsBroker) Subscriber(topic string, r Reading) (message.Subscriber, error) {
	return nats.NewSubscriber(nats.Config{
		Conn: b.conn, Stream: topic, Durable: Group, Concurrency: r.Concurrency, Batch: r.Batch, NackDelay: r.NackDelay, Logger: r.Logger,
		OrderingKey: nats.OrderBy(r.OrderingKey), AckWait: r.Back, HandlerTimeout: r.Back / 2, // not true of slow ones, which are to be overtaken
	})
}

func (b *natsBroker) Progress(ctx context.Context, topic string) (done, total int, err error) {
	stream, err := b.js.Stream(ctx, topic)
	if err != nil {
		return 0, 0, err
	}
	total = int(stream.CachedInfo().State.LastSeq)
	durable, err := stream.Consumer(ctx, Group)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return 0, total, nil
	}
	if err != nil {
		return 0, total, err
	}
	info := durable.CachedInfo()
	if info.NumAckPending == 0 && info.AckFloor.Stream == uint64(total) {
		return total, total, nil
	}
	// The count of pending messages alone lags behind the stream.
	return min(total-1, total-int(info.NumPending)-info.NumAckPending), total, nil
}

func (b *natsBroker) Rewind(ctx context.Context, topic string) error {
	return b.js.DeleteConsumer(ctx, topic, Group)
}

func (b *natsBroker) Redeliver(context.Context, string) error { return nil }

func (b *natsBroker) Sink(context.Context) (outbox.Sink, func(), error) {
	to, err := sink.New(b.js, sink.Config{})
	return to, func() {}, err
}

func (b *natsBroker) Read(ctx context.Context, topic string) (payloads [][]byte, err error) {
	reader, err := b.js.OrderedConsumer(ctx, topic, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return nil, err
	}
	info, err := reader.Info(ctx)
	if err != nil {
		return nil, err
	}
	messages, err := reader.Messages()
	if err != nil {
		return nil, err
	}
	defer messages.Stop()
	for range info.NumPending + info.Delivered.Consumer {
		one, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return nil, err
		}
		payloads = append(payloads, one.Data())
	}
	return payloads, nil
}

func (b *natsBroker) Close() { b.conn.Close() }
