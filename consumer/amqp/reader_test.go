package amqp_test

import (
	"os"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/consumer/internal/flow"
)

func TestSubscriber_SuspectsOnlyARedeliveredMessage(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]func(*message.Message) string{"plain": nil, "lanes": func(*message.Message) string { return "all" }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, queue := os.Getenv("ONCEBOX_AMQP_URL"), declare(t, amqp091.Table{amqp091.SingleActiveConsumerArg: true})
			conn, err := amqp091.Dial(url)
			require.NoError(t, err)
			defer conn.Close()
			channel, err := conn.Channel()
			require.NoError(t, err)
			require.NoError(t, channel.PublishWithContext(t.Context(), "", queue, false, false, amqp091.Publishing{}))
			for _, again := range []bool{false, true} {
				sub, err := amqp.NewSubscriber(amqp.Config{URL: url, Queue: queue, OrderingKey: key, CloseTimeout: time.Millisecond})
				require.NoError(t, err)
				messages, err := sub.Subscribe(t.Context(), queue)
				require.NoError(t, err)
				require.Equal(t, again, flow.NoteOf(<-messages).Again)
				require.ErrorContains(t, sub.Close(), "still in flight")
			}
		})
	}
}
