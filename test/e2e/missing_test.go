package e2e_test

import (
	"context"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// A service is deployed before its topics are there.
func TestSubscribe_WaitsForWhatIsMissingAndSaysSoOnce(t *testing.T) {
	t.Parallel()
	for name, missing := range map[string]string{
		brokers.Kafka:    "Topic is missing; waiting for it",
		brokers.NATS:     "Stream is missing; waiting for it",
		brokers.RabbitMQ: "Queue is missing; waiting for it",
		brokers.SQL:      "Table is missing; waiting for it",
		brokers.Redis:    "", // the adapter makes the stream
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, err := brokers.Open(t.Context(), name, brokers.Environment())
			require.NoError(t, err)
			t.Cleanup(broker.Close)
			topic := "missing_" + watermill.NewShortUUID()
			logged := make(lines, 100)
			waiting := reading
			waiting.Logger = logged
			sub, err := broker.Subscriber(topic, waiting)
			require.NoError(t, err)
			ctx, cancel := context.WithCancel(t.Context())
			t.Cleanup(cancel)
			messages, err := sub.Subscribe(ctx, topic)
			require.NoError(t, err)

			if missing != "" {
				require.Equal(t, missing, <-logged)
				require.NoError(t, broker.Make(t.Context(), topic))
			}
			t.Cleanup(func() { _ = broker.Remove(context.WithoutCancel(t.Context()), topic) })
			require.NoError(t, broker.Publish(t.Context(), topic, brokers.Message{Key: "1", Payload: []byte("1")}))
			msg := next(t, messages)
			require.Equal(t, "1", string(msg.Payload))
			msg.Ack()
			if missing != "" {
				require.Contains(t, <-logged, " is there")
			}
			require.NoError(t, sub.Close())
		})
	}
}

// lines is a logger that keeps what is said, without what is for those who debug.
type lines chan string

func (l lines) Error(text string, _ error, _ watermill.LogFields) { l <- text }
func (l lines) Info(text string, _ watermill.LogFields)           { l <- text }
func (lines) Debug(string, watermill.LogFields)                   {}
func (lines) Trace(string, watermill.LogFields)                   {}
func (l lines) With(watermill.LogFields) watermill.LoggerAdapter  { return l }
