//go:build !norabbitmq

package e2e_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
)

func TestAMQP_HeadersOfEveryKindArrive(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	at := time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC)
	queue.send(amqp091.Publishing{
		MessageId: "order-17", Type: "issued", CorrelationId: "trace-1", ContentType: "text/plain", Timestamp: at,
		Headers: amqp091.Table{
			"text": "red", "truth": true, "byte": byte(200), "short": int16(-7), "int": int32(7), "long": int64(1) << 60,
			"float": float32(0.5), "double": 0.25, "decimal": amqp091.Decimal{Scale: 2, Value: 1234}, "time": at,
			"bytes": []byte("blue"), "binary": "\xff\x00", "nothing": nil,
			"list": []any{int32(1), "a"}, "table": amqp091.Table{"deep": []any{true}},
			amqp.MetadataRedelivered: "true", amqp.MetadataMessageID: "forged",
		},
	})
	msg := next(t, queue.read(queue.config()))
	require.Equal(t, "order-17", msg.UUID)
	require.Equal(t, map[string]string{
		"text": "red", "truth": "true", "byte": "200", "short": "-7", "int": "7", "long": "1152921504606846976",
		"float": "0.5", "double": "0.25", "decimal": "12.34", "time": "2026-02-03T04:05:06Z",
		"bytes": "blue", "binary_base64": "/wA=", "list": `[1,"a"]`, "table": `{"deep":[true]}`,
		amqp.MetadataRedelivered: "false", amqp.MetadataMessageID: "order-17",
		amqp.MetadataType: "issued", amqp.MetadataCorrelationID: "trace-1", amqp.MetadataContentType: "text/plain",
		amqp.MetadataTimestamp: "2026-02-03T04:05:06Z", amqp.MetadataExchange: "", amqp.MetadataRoutingKey: queue.name,
	}, map[string]string(msg.Metadata))
	msg.Ack()
}

func TestAMQP_MessagesOfWatermillsPublisherKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	publisher, err := wmamqp.NewPublisher(wmamqp.NewDurableQueueConfig(queue.url), watermill.NopLogger{})
	require.NoError(t, err)
	defer publisher.Close()
	sent := message.NewMessage("uuid-5", []byte("payload"))
	sent.Metadata.Set("tenant", "acme")
	require.NoError(t, publisher.Publish(queue.name, sent))

	msg := next(t, queue.read(queue.config()))
	require.Equal(t, "uuid-5", msg.UUID)
	require.Equal(t, "acme", msg.Metadata.Get("tenant"))
	require.Equal(t, "payload", string(msg.Payload))
	msg.Ack()
}

func TestAMQP_MessageThatWasDeadLetteredAndPutBackIsTheSameIntent(t *testing.T) {
	t.Parallel()
	bed := setup(t)
	queue := makeAMQPQueue(t, nil)
	expiring := makeAMQPQueue(t, amqp091.Table{
		"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.name,
	})
	box := bed.consumer(bed.db.Pool, func(config *consumer.Config) { config.Key = amqp.MessageID() })
	handle := box.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, insert(msg.Context(), bed.db.Schema, msg.UUID)
	})
	messages := queue.read(queue.config())
	for _, by := range []*amqpQueue{queue, expiring} {
		by.send(amqp091.Publishing{MessageId: "order-17"})
		msg := next(t, messages)
		if by == expiring {
			require.Contains(t, msg.Metadata.Get("x-death"), `"queue":"`+expiring.name+`","reason":"expired"`)
		}
		_, err := handle(msg)
		require.NoError(t, err)
		msg.Ack()
	}
	bed.onceEach("order-17")
}
