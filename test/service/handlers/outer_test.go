package handlers_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
)

func TestBatch_IsMadeOnlyIfNothingOutsideNeedsItsMessages(t *testing.T) {
	t.Parallel()
	own := func(next message.HandlerFunc) message.HandlerFunc {
		return func(msg *message.Message) ([]*message.Message, error) { return next(msg) }
	}
	poison, err := middleware.PoisonQueue(gochannel.NewGoChannel(gochannel.Config{}, nil), "poison")
	require.NoError(t, err)
	for name, way := range map[string]struct {
		outer    []message.HandlerMiddleware
		chained  bool
		promised bool
		named    string // in the log; empty if there are batches
	}{
		"nothing":                  {},
		"Chain, with poison queue": {chained: true},
		"Watermill's harmless middleware": {outer: []message.HandlerMiddleware{
			middleware.Recoverer, poison, middleware.Retry{}.Middleware, middleware.CorrelationID, middleware.Timeout(time.Hour),
		}},
		"a throttle":             {outer: []message.HandlerMiddleware{middleware.NewThrottle(1000, time.Second).Middleware}, named: "Throttle"},
		"the program's own":      {outer: []message.HandlerMiddleware{own}, named: "handlers_test"},
		"its own, with its word": {outer: []message.HandlerMiddleware{own}, promised: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t)
			b.publish("o1", "o2", "o3", "o4")
			c := b.consumer(b.store(), "billing", func(c *consumer.Config) { c.OuterCodePassesThrough = way.promised })
			chain, err := consumer.Chain(c, consumer.ChainConfig{PoisonQueue: poison, Retry: &middleware.Retry{}})
			require.NoError(t, err)
			if !way.chained {
				chain = []message.HandlerMiddleware{c.Middleware}
			}
			b.route(100, func(router *message.Router, sub message.Subscriber) {
				router.AddMiddleware(way.outer...)
				router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error { return billEach(msg.Context(), msg) }).AddMiddleware(chain...)
			})
			require.Equal(t, "o1 o2 o3 o4", b.invoices())
			require.Equal(t, way.named == "", b.shared(), "%v", b)
			if way.named != "" {
				require.Len(t, b.whyOneByOne(), 1)
				require.Contains(t, b.whyOneByOne()[0], way.named)
			}
		})
	}
}

// The promise is false here, and the second consumer appears only once there are batches.
func TestBatch_ThatReachesASecondConsumerIsRedelivered(t *testing.T) {
	b := newBed(t, `CREATE TABLE parcel (order_id text)`)
	b.publish("o1", "o2", "o3", "o4")
	st, promise := b.store(), func(c *consumer.Config) { c.OuterCodePassesThrough = true }
	billing := b.consumer(st, "billing", promise).Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, billEach(msg.Context(), msg)
	})
	shipping := b.consumer(st, "shipping", promise).Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, run(msg.Context(), `INSERT INTO parcel VALUES ($1)`, id(msg))
	})
	b.route(100, func(router *message.Router, sub message.Subscriber) {
		router.AddConsumerHandler("orders", "orders", sub, func(msg *message.Message) error {
			_, err := billing(msg)
			if err == nil && id(msg) != "o1" {
				_, err = shipping(msg)
			}
			return err
		})
	})
	require.True(t, b.shared())
	require.Equal(t, "o1 o2 o3 o4; o2 o3 o4", b.invoices()+"; "+b.list(`SELECT order_id FROM parcel`))
}

func TestBatch_TwoConsumersInOneHandlerBothTakeEffect(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t, `CREATE TABLE parcel (order_id text)`)
		b.publish("o1", "o2", "o3", "o4:flaky", "o5")
		st := b.store()
		var failed atomic.Bool
		billing := b.consumer(st, "billing").Middleware(func(msg *message.Message) ([]*message.Message, error) {
			if tag(msg) == "flaky" && !failed.Swap(true) {
				return nil, errors.New("try again")
			}
			return nil, run(msg.Context(), bill, id(msg))
		})
		shipping := b.consumer(st, "shipping").Middleware(func(msg *message.Message) ([]*message.Message, error) {
			return nil, run(msg.Context(), `INSERT INTO parcel VALUES ($1)`, id(msg))
		})
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddConsumerHandler("orders", "orders", sub, func(msg *message.Message) error {
				if _, err := billing(msg); err != nil {
					return err
				}
				_, err := shipping(msg)
				return err
			})
		})
		require.Equal(t, "o1 o2 o3 o4 o5", b.list(`SELECT order_id FROM parcel`), "%v", b)
		require.Equal(t, "o1 o2 o3 o4 o5", b.invoices(), "%v", b)
	})
}

func TestBatch_LeasedConsumerBehindATransactionalOneGetsEachMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3", "o4")
		st := b.store()
		billing := b.consumer(st, "billing").Middleware(func(msg *message.Message) ([]*message.Message, error) {
			return nil, run(msg.Context(), bill, id(msg))
		})
		leased, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: b.config("receipts"), Recovery: consumer.Manual()})
		require.NoError(t, err)
		var mails atomic.Int32
		receipts := leased.Middleware(func(*message.Message) ([]*message.Message, error) { mails.Add(1); return nil, nil })
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddConsumerHandler("orders", "orders", sub, func(msg *message.Message) error {
				if _, err := billing(msg); err != nil {
					return err
				}
				_, err := receipts(msg)
				return err
			})
		})
		require.EqualValues(t, 4, mails.Load(), "%v; dead: %s", b, b.list(`SELECT message_id || ':' || class || ':' || length(payload) FROM oncebox.dead_letter`))
	})
}

func TestBatch_HandlerThatChoosesAConsumerSeesEachMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3:eu", "o4")
		st := b.store()
		in := func(region string) message.HandlerFunc {
			return b.consumer(st, "billing-"+region).Middleware(func(msg *message.Message) ([]*message.Message, error) {
				return nil, run(msg.Context(), `INSERT INTO invoice VALUES ($1, $2)`, id(msg), region)
			})
		}
		us, eu := in("us"), in("eu")
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddConsumerHandler("orders", "orders", sub, func(msg *message.Message) (err error) {
				if tag(msg) == "eu" {
					_, err = eu(msg)
				} else {
					_, err = us(msg)
				}
				return err
			})
		})
		require.Equal(t, "o1=us o2=us o3=eu o4=us", b.notes(), "%v", b)
	})
}

func TestBatch_SubscriberDecoratorSeesEachMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "O1", "o3") // one producer writes capitals, and sends an order again
		c := b.consumer(b.store(), "billing")
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddSubscriberDecorators(message.MessageTransformSubscriberDecorator(func(msg *message.Message) {
				if id(msg) != "" {
					msg.Metadata.Set("order_id", strings.ToLower(id(msg)))
				}
			}))
			router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
				return run(msg.Context(), bill, id(msg))
			}).AddMiddleware(c.Middleware)
		})
		require.Equal(t, "o1 o2 o3", b.invoices(), "%v", b)
	})
}

type tenantKey struct{}

// The hook runs before the claim, so its middleware can't be inside the consumer.
func TestBatch_HookOfThePoolSeesTheTenantOfEachMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t, tenantColumn)
		b.publish("o1:acme", "o2:zeta", "o3:acme")
		c := b.consumer(b.store(func(c *pgxpool.Config) {
			c.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
				tenant, _ := ctx.Value(tenantKey{}).(string)
				_, err := conn.Exec(ctx, `SELECT set_config('shop.tenant', $1, false)`, tenant)
				return err == nil, err
			}
		}), "billing")
		tenant := func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) {
				msg.SetContext(context.WithValue(msg.Context(), tenantKey{}, tag(msg)))
				return next(msg)
			}
		}
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
				return run(msg.Context(), bill, id(msg))
			}).AddMiddleware(tenant, c.Middleware)
		})
		require.Equal(t, "o1=acme o2=zeta o3=acme", b.notes())
	})
}

func TestHandleAll_MessageThatIsNackedIsNotCompleted(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3:later", "o4")
		var refused atomic.Bool
		c := b.consumer(b.store(), "billing")
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddConsumerHandler("billing", "orders", sub, c.HandleAll(func(ctx context.Context, all []*message.Message) error {
				for _, msg := range all {
					if tag(msg) == "later" && !refused.Swap(true) {
						msg.Nack()
					} else if err := run(ctx, bill, id(msg)); err != nil {
						return err
					}
				}
				return nil
			}))
		})
		require.Equal(t, "o1 o2 o3 o4", b.invoices(), "%v", b)
	})
}

func TestInstantAck_MessageIsHandledOrADeadLetter(t *testing.T) {
	t.Parallel()
	t.Run("itself", func(t *testing.T) { behindInstantAck(t, func(msg *message.Message) *message.Message { return msg }) })
	t.Run("a copy", func(t *testing.T) { behindInstantAck(t, (*message.Message).CopyWithContext) })
}

func behindInstantAck(t *testing.T, passed func(*message.Message) *message.Message) {
	b := newBed(t)
	b.publish("o1", "o2", "o3:panics", "o4", "o5")
	c := b.consumer(b.store(), "billing")
	b.route(1, func(router *message.Router, sub message.Subscriber) {
		router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
			if tag(msg) != "" {
				panic("no customer")
			}
			return run(msg.Context(), bill, id(msg))
		}).AddMiddleware(middleware.InstantAck, func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) { return next(passed(msg)) }
		}, c.Middleware)
	})
	require.Equal(t, "o1 o2 o3 o4 o5", b.list(`SELECT order_id FROM invoice UNION ALL SELECT message_id FROM oncebox.dead_letter`), "neither billed nor dead: %v", b)
}

func TestHandleAll_EventIsInTheTraceOfItsOwnMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3", "o4")
		b.exec(`UPDATE watermill_orders SET metadata = json_build_object('order_id', uuid, 'traceparent', '00-' || md5(uuid) || '-00f067aa0ba902b7-01')`)
		st := b.store()
		events := outbox.NewPublisher(st)
		c := b.consumer(st, "billing", func(c *consumer.Config) { c.Tracer = sdktrace.NewTracerProvider().Tracer("shop") })
		b.route(batch, func(router *message.Router, sub message.Subscriber) {
			router.AddConsumerHandler("billing", "orders", sub, c.HandleAll(func(_ context.Context, all []*message.Message) (err error) {
				for _, msg := range all {
					event := message.NewMessage(id(msg), nil)
					event.SetContext(msg.Context())
					err = errors.Join(err, events.Publish("invoices", event))
				}
				return err
			}))
		})
		require.Equal(t, "o1 o2 o3 o4", b.list(`SELECT message_id FROM oncebox.outbox WHERE split_part(headers->>'traceparent', '-', 2) = md5(message_id)`))
	})
}
