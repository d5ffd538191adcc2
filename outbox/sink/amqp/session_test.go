package amqp

import (
	"os"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
)

func TestSession_AnswersOnceWithAnOutageIfItGetsNoChannel(t *testing.T) {
	t.Parallel()
	closed, err := open(Config{URL: os.Getenv("ONCEBOX_AMQP_URL")}.withDefaults())
	require.NoError(t, err, "ONCEBOX_AMQP_URL must name a RabbitMQ; run `make test/all`")
	closed.close()
	var answers []error
	closed.publish(addressed{routingKey: "orders"}, newLimit(t.Context(), defaultPublishTimeout), func(err error) { answers = append(answers, err) })
	require.Len(t, answers, 1)
	require.ErrorIs(t, answers[0], outbox.ErrOutage)
}

// A size that is too low would let a frame through that ends the connection.
func TestSizeOf_CountsNestedValuesAndTheirNames(t *testing.T) {
	t.Parallel()
	require.Equal(t, perHeader+len("queue")+len("billing"), sizeOf(amqp.Table{"queue": "billing"}))
	require.Equal(t, 2*perHeader+len("a")+len("bc"), sizeOf([]any{"a", []byte("bc")}))
	require.Equal(t, 2*perHeader+len("queue")+len("billing"), sizeOf([]any{amqp.Table{"queue": "billing"}}))
}
