package consumer_test

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// routed is a consumer on a router with a subscriber that is not oncebox's, in simulated time.
type routed struct {
	*bed
	router    *message.Router
	partition *client.Partition
	log       *loopStore
}

func newRouted(t *testing.T, change func(*consumer.Config)) *routed {
	r := &routed{router: message.NewDefaultRouter(nil), partition: client.NewPartition(), log: new(loopStore)}
	r.bed = setup(t, func(c *consumer.Config) {
		if c.Key, c.Logger = consumer.MessageUUID(), slog.New(slog.NewTextHandler(r.log, nil)); change != nil {
			change(c)
		}
	})
	return r
}

func (r *routed) run(first ...*message.Message) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.router.Run(ctx) }()
	r.t.Cleanup(func() { stop(); require.NoError(r.t, <-ended) })
	r.send(first...)
}

func (r *routed) send(messages ...*message.Message) {
	r.partition.Send(messages...)
	time.Sleep(time.Minute)
	synctest.Wait()
}

// poisonTopic counts what is published to it.
type poisonTopic struct{ count int }

func (p *poisonTopic) Publish(string, ...*message.Message) error { p.count++; return nil }
func (*poisonTopic) Close() error                                { return nil }

func TestOuterMiddleware_SeesOnlyFailuresOfTheMessage(t *testing.T) {
	t.Parallel()
	for name, outer := range map[string]func(*poisonTopic) message.HandlerMiddleware{
		"PoisonQueue": func(to *poisonTopic) message.HandlerMiddleware {
			queue, _ := middleware.PoisonQueue(to, "poison")
			return queue
		},
		"the program's own, on a copy": func(to *poisonTopic) message.HandlerMiddleware {
			return func(next message.HandlerFunc) message.HandlerFunc {
				return func(msg *message.Message) ([]*message.Message, error) {
					if _, err := next(msg.CopyWithContext()); err != nil {
						to.count++
					}
					return nil, nil
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, poison, runs := newRouted(t, func(c *consumer.Config) { c.StoreRetries = -1 }), new(poisonTopic), 0
				r.faulty.begins = []error{store.ErrUnavailable, store.ErrUnavailable}
				healthy := putting("healthy", &runs, dedup.NotNow(io.EOF), dedup.NotNow(io.EOF))
				r.router.AddMiddleware(middleware.Recoverer, outer(poison))
				r.router.AddConsumerHandler("billing", "orders", r.partition, func(msg *message.Message) error {
					if msg.UUID == "faulty" {
						return io.EOF
					}
					return healthy(msg.Context())
				}).AddMiddleware(r.Middleware)
				r.run(message.NewMessage("healthy", nil))
				r.effects("healthy")
				require.Zero(t, poison.count)
				require.Contains(t, r.log.said(), "message waits, and uses no attempt")
				r.send(message.NewMessage("faulty", nil))
				require.Equal(t, 1, poison.count)
			})
		})
	}
}

// notedKeys is a Deduplicator's repository without a goroutine.
type notedKeys map[string]bool

func (n notedKeys) IsDuplicate(_ context.Context, key string) (bool, error) {
	wasNoted := n[key]
	n[key] = true
	return wasNoted, nil
}

func TestDeduplicator_MakesDeadLettersAndLosesNoRetry(t *testing.T) {
	t.Parallel()
	for name, isOutside := range map[string]bool{"before the consumer": true, "after it": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, runs := newRouted(t, nil), 0
				chain := []message.HandlerMiddleware{r.Middleware, (&middleware.Deduplicator{Repository: notedKeys{}}).Middleware}
				if isOutside {
					slices.Reverse(chain)
				}
				failsOnce := putting("o1", &runs, io.EOF)
				r.router.AddConsumerHandler("billing", "orders", r.partition, func(msg *message.Message) error {
					return failsOnce(msg.Context())
				}).AddMiddleware(chain...)
				r.run(message.NewMessage("o1", []byte("first")), message.NewMessage("o2", []byte("second")))
				r.effects()
				require.Len(t, r.letters(), 2)
				for _, letter := range r.letters() {
					require.Contains(t, letter.Reason, "Deduplicator would drop the retries")
				}
			})
		})
	}
}

func TestDeduplicator_AfterALeasedConsumerCompletesNoRetryThatItHasDropped(t *testing.T) {
	t.Parallel()
	b, runs := setupLeased(t, func(c *consumer.LeasedConfig) { c.Key = consumer.MessageUUID() }), 0
	handle := b.Middleware((&middleware.Deduplicator{Repository: notedKeys{}}).Middleware(func(*message.Message) ([]*message.Message, error) {
		runs++
		return nil, dedup.NoEffect(io.EOF)
	}))
	_, err := handle(message.NewMessageWithContext(t.Context(), "o1", []byte("first")))
	require.ErrorIs(t, err, io.EOF)
	_, err = handle(message.NewMessageWithContext(t.Context(), "o1", []byte("first")))
	require.NoError(t, err)
	require.Equal(t, 1, runs)
	require.Len(t, b.letters(), 1)
	require.Contains(t, b.letters()[0].Reason, "Deduplicator would drop the retries")
}

// spiedOutbox keeps what a publisher stores.
type spiedOutbox struct {
	store.Appender
	all []store.Message
}

func (a *spiedOutbox) Append(ctx context.Context, messages ...store.Message) error {
	a.all = append(a.all, messages...)
	return a.Appender.Append(ctx, messages...)
}

func passing(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) { return next(msg) }
}

func TestReturnedEvents_GetWhatTheirPublisherWouldGiveOrAreRefused(t *testing.T) {
	t.Parallel()
	decorating := func(edit func(*message.Message)) func(*message.Router) {
		return func(router *message.Router) {
			router.AddPublisherDecorators(message.MessageTransformPublisherDecorator(edit))
		}
	}
	addsTenant := decorating(func(msg *message.Message) { msg.Metadata.Set("tenant", "acme") })
	for name, c := range map[string]struct {
		prepare   func(*message.Router)
		publisher message.Publisher
		stored    int
		refusal   string
	}{
		"nothing in between":          {prepare: func(*message.Router) {}, stored: 2},
		"a decorator that only looks": {prepare: decorating(func(*message.Message) {}), stored: 2},
		"the correlation ID":          {prepare: func(router *message.Router) { router.AddMiddleware(middleware.CorrelationID) }, stored: 2},
		"unknown middleware":          {prepare: func(router *message.Router) { router.AddMiddleware(passing) }, stored: 2},
		"another broker's publisher":  {prepare: func(*message.Router) {}, publisher: new(poisonTopic), refusal: "consumer_test.poisonTopic"},
		"a header of a decorator":     {prepare: addsTenant, refusal: "changes or drops"},
		"a decorator that drops": {refusal: "changes or drops", prepare: func(router *message.Router) {
			router.AddPublisherDecorators(func(message.Publisher) (message.Publisher, error) { return new(poisonTopic), nil })
		}},
		"a header behind unknown middleware": {stored: 1, refusal: "changes or drops", prepare: func(router *message.Router) {
			router.AddMiddleware(passing)
			addsTenant(router)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRouted(t, func(c *consumer.Config) { c.NackDelay = time.Second })
				to := &spiedOutbox{Appender: r.memory}
				if c.prepare(r.router); c.publisher == nil {
					c.publisher = outbox.NewPublisherWith(to, outbox.Config{Key: func(_ string, event *message.Message) string { return string(event.Payload) }})
				}
				r.router.AddHandler("billing", "orders", r.partition, "invoices", c.publisher, func(*message.Message) ([]*message.Message, error) {
					return []*message.Message{message.NewMessage("", []byte("account-7"))}, nil
				}).AddMiddleware(r.Middleware)
				r.run(message.NewMessage("1", nil), message.NewMessage("2", nil))
				require.Len(t, to.all, c.stored)
				require.EqualValues(t, c.stored, r.partition.Acked.Load())
				for _, event := range to.all {
					require.Equal(t, "account-7", event.Key)
				}
				if said := r.log.said(); c.refusal == "" {
					require.NotContains(t, said, "refused")
				} else {
					require.Contains(t, said, c.refusal)
				}
			})
		})
	}
}
