package consumer_test

import (
	"context"
	"errors"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

const asSent = `{"order": "1", "cents": 100}`

// scribble changes all of a message in place, as one does that decrypts it where it lies. It says what was there.
func scribble(msg *message.Message) (found string) {
	found = string(msg.Payload) + msg.Metadata.Get("order_id") + msg.UUID
	for i := range msg.Payload {
		msg.Payload[i] = 'x'
	}
	msg.Metadata.Set("order_id", "2")
	msg.Metadata.Set(middleware.CorrelationIDMetadataKey, "of the handler")
	msg.UUID = "another"
	return found
}

func sentOrder() *message.Message {
	msg := order("1")
	msg.Payload = []byte(asSent)
	msg.Metadata.Set(middleware.CorrelationIDMetadataKey, "of the sender")
	return msg
}

func TestMiddleware_WhatAHandlerChangesInPlaceStaysAsItCame(t *testing.T) {
	t.Parallel()
	prints, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "order"}}})
	require.NoError(t, err)
	for name, leased := range map[string]bool{"in a transaction": false, "under a lease": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var seen []string
			handler := func(msg *message.Message) ([]*message.Message, error) {
				seen = append(seen, scribble(msg))
				return nil, dedup.NoEffect(errTax)
			}
			var wrapped message.HandlerFunc
			var letters func() []store.StoredLetter
			if leased {
				b := setupLeased(t, func(config *consumer.LeasedConfig) {
					config.Fingerprint, config.Recovery = prints, consumer.SafeToRepeat(config.Lease*100)
				})
				wrapped, letters = b.Middleware(handler), b.letters
			} else {
				b := setup(t, func(config *consumer.Config) { config.Fingerprint = prints })
				wrapped, letters = b.Middleware(handler), b.letters
			}
			msg := sentOrder()
			for range 2 { // as a Retry does that is outside
				_, err := wrapped(msg)
				require.ErrorIs(t, err, errTax)
				require.Equal(t, asSent, string(msg.Payload), "a queue for poison gets it as it came")
				require.Equal(t, "1", msg.Metadata.Get("order_id"))
			}
			_, err := wrapped(msg)
			require.NoError(t, err, "it is given up")
			require.Equal(t, []string{asSent + "1m-1", asSent + "1m-1", asSent + "1m-1"}, seen, "each run sees it as it came")
			kept := letters()
			require.Len(t, kept, 1)
			require.Equal(t, dedup.ClassExhausted, kept[0].Class)
			require.Equal(t, []string{asSent, "1", "m-1"}, []string{string(kept[0].Payload), kept[0].Metadata["order_id"], kept[0].MessageID})
		})
	}
}

func TestBatch_WhatIsRolledBackComesAgainAsItCame(t *testing.T) {
	t.Parallel()
	payload := []byte(asSent) // which the subscriber keeps, to deliver it again
	for name, all := range map[string]bool{"one by one": false, "all at once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, nil)
			handled := 0
			handle := func(messages ...*message.Message) error {
				for _, msg := range messages {
					if handled++; msg.UUID == "m-3" {
						return errTax
					}
					scribble(msg)
				}
				return nil
			}
			handler := b.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg) })
			if all {
				at := b.HandleAll(func(_ context.Context, messages []*message.Message) error { return handle(messages...) })
				handler = func(msg *message.Message) ([]*message.Message, error) { return nil, at(msg) }
			}
			messages := ordersOf("1", "3")
			messages[0].Payload = payload
			acked, _ := b.together(handler, messages...)
			require.Empty(t, acked)
			require.Equal(t, 2, handled)
			require.Equal(t, asSent, string(payload))
		})
	}
}

// lostStore takes the first batch back, and does not know that.
type lostStore struct {
	*memory.Store
	lost bool
}

func (l *lostStore) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	batch, held, err := l.Store.BeginBatch(ctx, claims)
	if !l.lost {
		l.lost = true
		batch = lostBatch{batch}
	}
	return batch, held, err
}

type lostBatch struct{ store.Batch }

func (b lostBatch) Commit(ctx context.Context) error {
	return errors.Join(store.ErrUnknownOutcome, b.Rollback(ctx))
}

func TestBatch_ASecondRunSeesItAsItCame(t *testing.T) {
	t.Parallel()
	for name, all := range map[string]bool{"one by one": false, "all at once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			billing, err := consumer.New(&lostStore{Store: memory.New()}, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
			require.NoError(t, err)
			var seen []string
			handler := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				seen = append(seen, scribble(msg))
				return nil, nil
			})
			if all {
				at := billing.HandleAll(func(_ context.Context, messages []*message.Message) error {
					for _, msg := range messages {
						seen = append(seen, scribble(msg))
					}
					return nil
				})
				handler = func(msg *message.Message) ([]*message.Message, error) { return nil, at(msg) }
			}
			_, err = handler(consumer.NewBatch(t.Context(), nil, []*message.Message{sentOrder(), order("2")}))
			require.NoError(t, err)
			require.Len(t, seen, 4)
			require.Equal(t, seen[:2], seen[2:])
		})
	}
}

func TestLeased_WhatItSendsCarriesWhatCame(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	published := make(chan store.Outgoing, 1)
	relay, err := outbox.NewRelay(b.store, passedOn(published), outbox.RelayConfig{})
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- relay.Run(running) }()
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	router.AddHandler("billing", "orders", channel, "invoices", outbox.NewPublisher(b.store), func(msg *message.Message) ([]*message.Message, error) {
		scribble(msg)
		return []*message.Message{message.NewMessage("", []byte("invoice"))}, nil
	}).AddMiddleware(b.Middleware)
	go func() { ended <- router.Run(running) }()
	require.NoError(t, channel.Publish("orders", sentOrder()))
	require.Equal(t, "of the sender", (<-published).Headers[middleware.CorrelationIDMetadataKey])
	stop()
	require.NoError(t, errors.Join(<-ended, <-ended))
}
