package jetstream_test

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store"
)

// asked counts how often it is asked for a stream. The first silent questions get no answer.
type asked struct {
	jetstream.JetStream
	times  atomic.Int64
	silent int64
}

func (a *asked) Stream(ctx context.Context, name string) (jetstream.Stream, error) {
	if a.times.Add(1) <= a.silent {
		return nil, context.DeadlineExceeded
	}
	return a.JetStream.Stream(ctx, name)
}

// setupInterest returns a stream that keeps only what a consumer is there for, and what publishes a message to it.
func setupInterest(t *testing.T, silent int64) (stream jetstream.Stream, js *asked, publish func() error) {
	t.Helper()
	url := os.Getenv("ONCEBOX_NATS_URL")
	require.NotEmpty(t, url, "ONCEBOX_NATS_URL must name a NATS with JetStream; run `make test`")
	conn, err := nats.Connect(url, nats.ReconnectBufSize(-1))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	client, err := jetstream.New(conn)
	require.NoError(t, err)
	name := "interest-" + uuid.NewString()
	stream, err = client.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: name, Subjects: []string{name}, Storage: jetstream.MemoryStorage, Retention: jetstream.InterestPolicy,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.DeleteStream(context.WithoutCancel(t.Context()), name) })
	js = &asked{JetStream: client, silent: silent}
	to, err := sink.New(js, sink.Config{})
	require.NoError(t, err)
	return stream, js, func() error {
		one := store.Outgoing{Message: store.Message{ID: uuid.NewString(), Topic: name}}
		return to.Publish(t.Context(), outbox.Page{Origin: "outbox", Messages: []store.Outgoing{one}})[0]
	}
}

func TestSink_AStreamThatDoesNotSayOfWhichKindItIsGetsNothing(t *testing.T) {
	t.Parallel()
	stream, _, publish := setupInterest(t, 1)
	require.ErrorIs(t, publish(), outbox.ErrTopicOutage)
	require.ErrorContains(t, publish(), "make the consumer")
	_, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "billing"})
	require.NoError(t, err)
	require.NoError(t, publish())
}

func TestSink_AStreamIsNotAskedForItsConsumersWithEachPage(t *testing.T) {
	t.Parallel()
	stream, js, publish := setupInterest(t, 0)
	_, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "billing"})
	require.NoError(t, err)
	const pages = 50
	began := time.Now()
	for range pages {
		require.NoError(t, publish())
	}
	seconds := int64(time.Since(began) / time.Second)
	require.LessOrEqual(t, js.times.Load(), 2+seconds, "for %d pages in %d s", pages, seconds)
}

// Without the match of ErrOutage, the relay would save a mark beyond what the former owner has published.
func TestSink_AMessageThatAFormerOwnerMayHaveSentStaysInDoubtWhileItsStreamIsSilent(t *testing.T) {
	t.Parallel()
	stream, js, _ := setupInterest(t, 1)
	to, err := sink.New(js, sink.Config{})
	require.NoError(t, err)
	require.NoError(t, to.Resume(t.Context(), outbox.Takeover{Origin: "outbox"}))
	one := store.Outgoing{Message: store.Message{ID: uuid.NewString(), Topic: stream.CachedInfo().Config.Name}}
	err = to.Publish(t.Context(), outbox.Page{Origin: "outbox", Inherited: true, Messages: []store.Outgoing{one}})[0]
	require.ErrorIs(t, err, outbox.ErrTopicOutage)
	require.ErrorIs(t, err, outbox.ErrOutage)
}
