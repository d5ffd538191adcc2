package e2e_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// take returns the next messages of a subject as a subscriber converts them, and acks them.
func (b *jetStreamBed) take(stream jetstream.Stream, subject string, count int) (all []*message.Message) {
	b.t.Helper()
	reader, err := stream.CreateOrUpdateConsumer(b.t.Context(), jetstream.ConsumerConfig{Durable: subject[len(b.name)+1:], FilterSubject: subject})
	require.NoError(b.t, err)
	for range count {
		sent, err := reader.Next(jetstream.FetchMaxWait(patience))
		require.NoError(b.t, err)
		require.NoError(b.t, sent.DoubleAck(b.t.Context()))
		msg, err := nats.Unmarshal(sent)
		require.NoError(b.t, err)
		all = append(all, msg)
	}
	return all
}

func lastSequence(t *testing.T, stream jetstream.Stream) int {
	t.Helper()
	info, err := stream.Info(t.Context())
	require.NoError(t, err)
	return int(info.State.LastSeq)
}

func TestJetStream_AMessageThatIsPassedOnWithinItsStreamArrivesOnce(t *testing.T) {
	t.Parallel()
	handlers := map[string]func(*message.Message) *message.Message{
		"whole":       func(msg *message.Message) *message.Message { return msg },
		"only its ID": func(msg *message.Message) *message.Message { return message.NewMessage(msg.UUID, msg.Payload) },
	}
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy} {
		for name, pass := range handlers {
			t.Run(fmt.Sprint(retention, "/", name), func(t *testing.T) {
				t.Parallel()
				b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
				stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Retention = retention })
				_, err := b.js.Publish(t.Context(), b.name+".new", []byte("order"), jetstream.WithMsgID("o1"))
				require.NoError(t, err)
				for i, step := range [][2]string{{".new", ".checked"}, {".checked", ".paid"}} {
					came := b.take(stream, b.name+step[0], 1)[0]
					require.Equal(t, []string{"o1", "o1"}, []string{came.UUID, came.Metadata.Get(nats.MetadataMsgID)})
					event, err := outbox.Config{}.Encode(outbox.WithIncoming(t.Context(), came), b.name+step[1], pass(came))
					require.NoError(t, err)
					for range 2 { // as after a crash
						require.Equal(t, noErrors(1), b.publish(store.Outgoing{Message: event}))
						require.Equal(t, i+2, lastSequence(t, stream))
					}
				}
			})
		}
	}
}

func TestJetStream_ADuplicateIsPublishedOnlyIfTheFirstCopyWasThisMessage(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	firsts := map[string]func(b *jetStreamBed, like store.Outgoing){
		"another producer's": func(b *jetStreamBed, like store.Outgoing) {
			_, err := b.js.Publish(b.t.Context(), like.Topic, nil, jetstream.WithMsgID(like.ID))
			require.NoError(b.t, err)
		},
		"another outbox's": func(b *jetStreamBed, like store.Outgoing) {
			require.Equal(b.t, noErrors(1), b.to.Publish(b.t.Context(), outbox.Page{Origin: "p", Messages: []store.Outgoing{like}}))
		},
		"another topic's": func(b *jetStreamBed, like store.Outgoing) {
			like.Topic = b.name + ".b"
			require.Equal(b.t, noErrors(1), b.publish(like))
		},
		"an earlier redrive's": func(b *jetStreamBed, like store.Outgoing) {
			like.Headers = map[string]string{store.HeaderRedriven: "a claim"}
			require.Equal(b.t, noErrors(1), b.publish(like))
		},
	}
	for name, sendFirst := range firsts {
		for when, window := range map[string]time.Duration{"within the window": time.Minute, "after a late takeover": 0} {
			t.Run(name+"/"+when, func(t *testing.T) {
				t.Parallel()
				b := setupJetStreamSink(t, url)
				stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Duplicates = window })
				page := []store.Outgoing{out(b.name+".a", "k", 1), out(b.name+".a", "k", 2)}
				sendFirst(b, page[0])
				for range 2 {
					if window == 0 {
						b.forget(url, "")
					}
					require.Equal(t, noErrors(2), b.publish(page...))
					require.Equal(t, []string{"1", "2"}, b.stored(stream)[1:])
				}
			})
		}
	}
}

func TestJetStream_AFirstCopyThatIsGoneCountsOnlyForAMessageThatMayHaveBeenSent(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	queue := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Retention = jetstream.WorkQueuePolicy })
	own, other := out(b.name+".a", "k", 1), out(b.name+".a", "k", 2)
	require.Equal(t, noErrors(1), b.publish(own))
	_, err := b.js.Publish(t.Context(), other.Topic, nil, jetstream.WithMsgID(other.ID))
	require.NoError(t, err)
	require.NoError(t, queue.Purge(t.Context()))

	require.Equal(t, noErrors(1), b.publish(own))
	require.Equal(t, noErrors(1), b.to.Publish(t.Context(), outbox.Page{Origin: "o", Messages: []store.Outgoing{other}}))
	require.Equal(t, []string{"2"}, b.stored(queue))
}

func TestJetStream_AnIDProvesNothingInAStreamWhereOneWasShared(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	b := setupJetStreamSink(t, url)
	queue := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Retention = jetstream.WorkQueuePolicy })
	require.Equal(t, noErrors(1), b.publish(out(b.name+".a", "k", 1)))
	require.Equal(t, noErrors(1), b.publish(out(b.name+".b", "k", 1)))
	require.Equal(t, noErrors(1), b.publish(out(b.name+".a", "k", 2)))
	require.NoError(t, queue.Purge(t.Context()))

	b.forget(url, b.to.Mark(0))
	require.Equal(t, noErrors(1), b.publish(out(b.name+".b", "k", 2)))
	require.Equal(t, []string{"2"}, b.stored(queue))
}
