package kafka_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/store/memory"
)

// BenchmarkDeliver is what a message costs from the fetched record to its mark. The plain handler is only the
// subscriber's way; the others have a consumer on the store in memory.
func BenchmarkDeliver(b *testing.B) {
	b.Run("plain", func(b *testing.B) {
		deliver(b, 1, func(next message.HandlerFunc) message.HandlerFunc { return next })
	})
	for _, batch := range []int{1, 100, 1000} {
		b.Run(fmt.Sprint("batch=", batch), func(b *testing.B) {
			billing, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Logger: slog.New(slog.DiscardHandler), OuterCodePassesThrough: true})
			require.NoError(b, err)
			deliver(b, batch, billing.Middleware)
		})
	}
}

func deliver(b *testing.B, batch int, middleware message.HandlerMiddleware) {
	subscriber, err := kafka.NewSubscriber(kafka.Config{Brokers: []string{"localhost:9092"}, Group: "billing", Batch: batch, Logger: watermill.NopLogger{}})
	require.NoError(b, err)
	records := make([]*kgo.Record, b.N)
	for i := range records {
		id := []byte(fmt.Sprint("order-", i))
		records[i] = &kgo.Record{
			Topic: "orders", Offset: int64(i), Key: id, Value: make([]byte, 300), Timestamp: time.UnixMilli(1770000000000),
			Headers: []kgo.RecordHeader{{Key: "order_id", Value: id}, {Key: uuidHeader, Value: id}},
		}
	}
	handled, closed := 0, make(chan error, 1)
	handler := middleware(func(*message.Message) ([]*message.Message, error) {
		if handled++; handled == b.N {
			go func() { closed <- subscriber.Close() }()
		}
		return nil, nil
	})
	b.ReportAllocs()
	b.ResetTimer()
	messages, err := kafka.Assigned(subscriber, records)
	require.NoError(b, err)
	for msg := range messages {
		_, err := handler(msg)
		require.NoError(b, err)
		msg.Ack()
	}
	require.NoError(b, <-closed)
}
