package amqp_test

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/google/uuid"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
)

// told remembers what is logged.
type told struct {
	watermill.NopLogger
	mu    sync.Mutex // guards texts
	texts []string
}

func (l *told) Info(text string, _ watermill.LogFields) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.texts = append(l.texts, text)
}

func (l *told) With(watermill.LogFields) watermill.LoggerAdapter { return l }

func (l *told) has(beginning string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.texts, func(text string) bool { return strings.HasPrefix(text, beginning) })
}

// declare makes a queue for a test.
func declare(t *testing.T, arguments amqp091.Table) (name string) {
	t.Helper()
	conn, err := amqp091.Dial(os.Getenv("ONCEBOX_AMQP_URL"))
	require.NoError(t, err, "ONCEBOX_AMQP_URL must name a RabbitMQ; run `make test/all`")
	t.Cleanup(func() { _ = conn.Close() })
	channel, err := conn.Channel()
	require.NoError(t, err)
	name = "test-" + uuid.NewString()
	_, err = channel.QueueDeclare(name, true, false, false, false, arguments)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = channel.QueueDelete(name, false, false, false) })
	return name
}

// managed opens a subscriber that asks the management API.
func managed(t *testing.T, config amqp.Config) *amqp.Subscriber {
	t.Helper()
	config.URL, config.ManagementURL = os.Getenv("ONCEBOX_AMQP_URL"), os.Getenv("ONCEBOX_AMQP_MANAGEMENT_URL")
	subscriber, err := amqp.NewSubscriber(config)
	require.NoError(t, err)
	t.Cleanup(func() { _ = subscriber.Close() })
	return subscriber
}

func TestSubscriber_SaysThatAQueueDropsMessagesWhenItIsFull(t *testing.T) {
	t.Parallel()
	for fact, row := range map[string]struct {
		arguments amqp091.Table
		told      bool
	}{
		"limited":           {amqp091.Table{"x-max-length": 5}, true},
		"limited in bytes":  {amqp091.Table{"x-max-length-bytes": 5000, "x-overflow": "drop-head"}, true},
		"set to refuse":     {amqp091.Table{"x-max-length": 5, "x-overflow": "reject-publish"}, false},
		"without any limit": {nil, false},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			log := new(told)
			managed(t, amqp.Config{Queue: declare(t, row.arguments), Logger: log})
			require.Equal(t, row.told, log.has("Queue has a length limit"), "%q", log.texts)
		})
	}
}

// A queue's own timeout is shorter than AckTimeout: what stays away for longer would come again and end the session.
func TestSubscriber_NoMessageStaysAwayForLongerThanItsQueueWaits(t *testing.T) {
	t.Parallel()
	log := new(told)
	queue := declare(t, amqp091.Table{"x-consumer-timeout": 1000})
	subscriber := managed(t, amqp.Config{Queue: queue, Logger: log, NackDelay: 10 * time.Minute})
	require.True(t, log.has("Queue has a consumer timeout below AckTimeout"), "%q", log.texts)
	messages, err := subscriber.Subscribe(t.Context(), queue)
	require.NoError(t, err)
	conn, err := amqp091.Dial(os.Getenv("ONCEBOX_AMQP_URL"))
	require.NoError(t, err)
	defer conn.Close()
	channel, err := conn.Channel()
	require.NoError(t, err)
	require.NoError(t, channel.PublishWithContext(t.Context(), "", queue, true, false, amqp091.Publishing{Body: []byte("text")}))
	for _, redelivered := range []string{"false", "true"} {
		select {
		case msg := <-messages:
			require.Equal(t, redelivered, msg.Metadata.Get(amqp.MetadataRedelivered))
			msg.Nack()
		case <-time.After(time.Minute):
			require.Fail(t, "the message stays away")
		}
	}
}

func TestConsumerTimeout_IsTheLowerOneOfArgumentAndPolicy(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]time.Duration{
		`{}`: 0,
		`{"arguments":{"x-consumer-timeout":60000},"effective_policy_definition":[]}`:                         time.Minute,
		`{"arguments":{},"effective_policy_definition":{"consumer-timeout":60000}}`:                           time.Minute,
		`{"arguments":{"x-consumer-timeout":90000},"effective_policy_definition":{"consumer-timeout":60000}}`: time.Minute,
		`{"arguments":{"x-consumer-timeout":60000},"effective_policy_definition":{"consumer-timeout":0}}`:     time.Minute,
	} {
		got, err := amqp.ConsumerTimeout(answer)
		require.NoError(t, err)
		require.Equal(t, want, got, answer)
	}
}
