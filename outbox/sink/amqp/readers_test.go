package amqp_test

import (
	"os"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
)

// with gives the bed another sink.
func (b *bed) with(config amqp.Config) {
	b.t.Helper()
	config.URL = os.Getenv("ONCEBOX_AMQP_URL")
	to, err := amqp.New(config)
	require.NoError(b.t, err)
	b.t.Cleanup(to.Close)
	b.Sink = to
}

func TestSink_MayPublishToAnExchangeWithoutAQueue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.with(amqp.Config{AllowUnroutable: true, Route: func(one store.Outgoing) (string, string) { return one.Topic, b.prefix }})
	require.Equal(t, []error{nil}, b.publish("event", "amq.direct"))
	require.ErrorIs(t, b.publish("event", b.prefix+"missing")[0], outbox.ErrTopicOutage)
	redriven := store.Message{ID: "copy", Topic: "amq.direct", Headers: map[string]string{headers.Redrive: "any"}}
	require.ErrorIs(t, b.Publish(t.Context(), outbox.Page{Messages: []store.Outgoing{{Message: redriven}}})[0], outbox.ErrTopicOutage)
}

func TestSink_SendsTheProgramsProperties(t *testing.T) {
	t.Parallel()
	b := setup(t)
	queue, at := b.queue("there", nil), time.Unix(1_700_000_000, 0)
	b.with(amqp.Config{Properties: func(one store.Outgoing, to *amqp091.Publishing) {
		to.Priority, to.Expiration, to.Timestamp, to.Headers["version"] = 3, "600000", at, int32(2)
		if one.ID == "odd" {
			to.Headers["version"] = struct{}{}
		}
	}})
	require.Equal(t, []error{nil}, b.publish("event", queue))
	got, _, err := b.channel.Get(queue, true)
	require.NoError(t, err)
	require.Equal(t, []any{uint8(3), "600000", at, int32(2)}, []any{got.Priority, got.Expiration, got.Timestamp, got.Headers["version"]})
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(b.publish("odd", queue)[0]))
}

func TestSink_SaysWhereItPublishes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.NotEmpty(t, destination.Of(t.Context(), b.Sink).Hosts)
	require.Equal(t, `exchange "a", routing key "b"`, destination.Behind(b.Sink).Route(store.Outgoing{Message: store.Message{Topic: "a|b"}}))
	require.ErrorContains(t, destination.Refuse(b.Sink, store.Message{Headers: map[string]string{"CC": "x"}}), "reserved")
}
