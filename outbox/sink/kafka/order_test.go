package kafka_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

// All messages of a page leave at once, and Kafka refuses those that share a batch with a message that is too large.
func TestSink_NothingOvertakesARefusedMessageOfItsKey(t *testing.T) {
	t.Parallel()
	c := open(t)
	small := c.make("small", map[string]*string{"max.message.bytes": new("3000")})
	other := c.make("other", nil)
	to, err := kafka.New(c.config())
	require.NoError(t, err)
	t.Cleanup(to.Close)
	var first []store.Outgoing
	for _, topic := range []string{small, other} {
		first = append(first, store.Outgoing{Message: store.Message{ID: uuid.NewString(), Topic: topic}})
	}
	require.Equal(t, []error{nil, nil}, to.Publish(t.Context(), outbox.Page{Messages: first}), "the sink knows the topics")

	var page []store.Outgoing
	for place := range 4 {
		for key := range 10 {
			one := store.Message{ID: uuid.NewString(), Topic: small, Key: fmt.Sprint("account-", key)}
			if place == 1 && key%2 == 0 {
				one.Payload = random(4000)
			}
			if place == 3 {
				one.Topic = other
			}
			page = append(page, store.Outgoing{Message: one})
		}
	}
	results := to.Publish(t.Context(), outbox.Page{Messages: page})
	for i, err := range results {
		switch place, key := i/10, i%10; {
		case place == 0 || key%2 == 1:
			// What shares a batch with a refused message may be left for the next page, in order.
			if err != nil {
				require.ErrorIs(t, err, outbox.ErrNotTried, "%d of key %d", place, key)
				require.Equal(t, 3, place, "%d of key %d", place, key)
			}
		case place == 1:
			require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(err), "%v", err)
		default:
			require.ErrorIs(t, err, outbox.ErrNotTried, "%d of key %d", place, key)
		}
	}
	require.EqualValues(t, 1+10+2*5, c.stored(small), "each once")
}

// slowly is a connection on which each request takes a while.
type slowly struct{ net.Conn }

func (c slowly) Write(request []byte) (int, error) {
	time.Sleep(20 * time.Millisecond)
	return c.Conn.Write(request)
}

// One key's messages go to two topics in turn, so that each waits for the one before.
func TestSink_MessagesThatWaitForOthersOfTheirKeyAreNoOutageOfTheirTopic(t *testing.T) {
	t.Parallel()
	c := open(t)
	config := c.config()
	config.PublishTimeout = time.Second
	config.Options = append(config.Options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return slowly{conn}, err
	}))
	to, err := kafka.New(config)
	require.NoError(t, err)
	t.Cleanup(to.Close)
	topics := []string{c.make("here", nil), c.make("there", nil)}
	var page []store.Outgoing
	for i := range 100 {
		page = append(page, store.Outgoing{Message: store.Message{ID: uuid.NewString(), Topic: topics[i%2], Key: "account-7"}})
	}
	for len(page) > 0 {
		results := to.Publish(t.Context(), outbox.Page{Messages: page})
		sent := slices.IndexFunc(append(results, outbox.ErrNotTried), func(err error) bool { return err != nil })
		require.Positive(t, sent)
		for _, err := range results[sent:] {
			require.Equal(t, outbox.ErrNotTried, err)
		}
		page = page[sent:]
	}
	require.EqualValues(t, []int64{50, 50}, []int64{c.stored(topics[0]), c.stored(topics[1])})
}

// random are as many bytes that don't get smaller by compression.
func random(bytes int) []byte {
	text := make([]byte, bytes)
	_, _ = rand.Read(text) // never fails
	return text
}
