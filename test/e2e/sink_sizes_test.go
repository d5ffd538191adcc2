package e2e_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// What an outbox takes never becomes poison.
func TestSinks_EachBrokerTakesTheLargestMessageWithTheMostHeaders(t *testing.T) {
	t.Parallel()
	for _, name := range brokers.Built() {
		if name == brokers.SQS || name == brokers.SQSFIFO { // it takes less, and a service refuses the rest when it is appended
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, err := brokers.Open(t.Context(), name, brokers.Environment())
			require.NoError(t, err)
			t.Cleanup(broker.Close)
			topic := "sizes_" + watermill.NewShortUUID()
			require.NoError(t, broker.Make(t.Context(), topic))
			t.Cleanup(func() { _ = broker.Remove(context.WithoutCancel(t.Context()), topic) })
			to, end, err := broker.Sink(t.Context())
			require.NoError(t, err)
			t.Cleanup(end)
			if owner, is := to.(outbox.Resumer); is {
				require.Eventually(t, func() bool {
					return owner.Resume(t.Context(), outbox.Takeover{Origin: topic, Bucket: 3, Epoch: 1}) == nil
				}, patience, 50*time.Millisecond)
			}

			largest := outgoing(topic, "account-7", "")
			largest.Number, largest.Headers = 1, make(map[string]string)
			for i := range store.MaxHeaderBytes / 8 {
				largest.Headers[fmt.Sprintf("%04x", i)] = ""
			}
			largest.Payload = make([]byte, store.DefaultMaxMessageBytes-len(topic)-len(largest.ID)-len(largest.Key)-4*len(largest.Headers))
			require.NoError(t, largest.Validate(store.DefaultMaxMessageBytes))
			page := outbox.Page{Origin: topic, Bucket: 3, Epoch: 1, Messages: []store.Outgoing{largest}, Inherited: true}
			require.Equal(t, noErrors(1), to.Publish(t.Context(), page))
		})
	}
}

func outgoing(topic, key, payload string) store.Outgoing {
	return store.Outgoing{Message: store.Message{ID: uuid.NewString(), Topic: topic, Key: key, Payload: []byte(payload)}}
}

// noErrors are the results of a page that was published whole.
func noErrors(count int) []error { return make([]error, count) }
