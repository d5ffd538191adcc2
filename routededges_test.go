package oncebox_test

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

func TestRouted_RefusesANameOrARouterThatIsUsedWrongly(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		wire func(*program)
		says string
	}{
		"a second Subscriber":       {func(p *program) { p.s.Subscriber("billing", p.partition) }, "is on two handlers"},
		"a second Middleware":       {func(p *program) { p.s.Middleware("billing", consumer.PayloadHash()) }, "is on two handlers"},
		"one Subscriber in another": {func(p *program) { p.s.Subscriber("outer", p.s.Subscriber("inner", p.partition)) }, "is on two handlers"},
		"no router":                 {func(p *program) { p.s.Route(nil) }, "its router is nil"},
		"the name of a typed handler": {func(p *program) {
			oncebox.Handle(p.s, "shipping", "orders", func(context.Context, *memory.Tx, []byte) error { return nil })
			p.s.Middleware("shipping", consumer.MessageUUID())
		}, "and of a router too"},
		"a router that can't start": {func(p *program) { p.router.AddPlugin(func(*message.Router) error { return io.ErrClosedPipe }) }, io.ErrClosedPipe.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			inProgram(t, func(t *testing.T, p *program) {
				p.add(p.bill)
				c.wire(p)
				require.ErrorContains(t, p.refusal(), c.says)
				require.Empty(t, p.runs)
			})
		})
	}
}

func TestRouted_ItsSubscriberRefusesAnyOtherCaller(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		_, err := p.s.Subscriber("billing", p.partition).Subscribe(t.Context(), "orders")
		require.ErrorContains(t, err, "in place of router.Run")
	})
}

func TestRouted_ARouterThatIsClosedStopsTheServiceWithoutAnError(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.add(p.bill)
		p.partition.Send(message.NewMessage("o1", nil))
		time.AfterFunc(20*time.Second, func() { _ = p.router.Close() })
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.NoError(t, p.s.Run(ctx))
		require.NoError(t, ctx.Err(), "the service has gone on")
		require.Equal(t, []string{"o1"}, p.events())
	})
}

// lateBroker is a subscriber whose broker is down for its first subscriptions.
type lateBroker struct {
	message.Subscriber
	refusals atomic.Int32
}

func (b *lateBroker) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	if b.refusals.Add(-1) >= 0 {
		return nil, io.EOF
	}
	return b.Subscriber.Subscribe(ctx, topic)
}

func (p *program) addWith(from message.Subscriber) {
	p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", from), "invoices", p.s.Publisher(), p.bill).
		AddMiddleware(p.s.Middleware("billing", consumer.MessageUUID()))
}

func TestRouted_WaitsForTheBrokerOfTheProgramsSubscriber(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		late := &lateBroker{Subscriber: p.partition}
		late.refusals.Store(3)
		p.addWith(late)
		p.play("o1")
		require.Equal(t, []string{"o1"}, p.events())
	})
}

// impatient is a subscriber that ends the context of each delivery after ten seconds, as watermill-sql does at its AckDeadline.
type impatient struct{ message.Subscriber }

func (i impatient) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	decorated, _ := message.MessageTransformSubscriberDecorator(func(msg *message.Message) {
		delivering, giveUp := context.WithCancel(msg.Context())
		time.AfterFunc(10*time.Second, giveUp)
		msg.SetContext(delivering)
	})(i.Subscriber) // it can't fail
	return decorated.Subscribe(ctx, topic)
}

func TestRouted_APauseHoldsMessagesThatTheirSubscriberGivesUp(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.addWith(impatient{p.partition})
		order := servicestate.PauseOrder{Consumer: "billing", Who: "ann", Why: "a test", Now: time.Now()}
		time.AfterFunc(30*time.Second, func() {
			_, err := servicestate.Pause(t.Context(), roles.Of(p.store), order)
			require.NoError(t, err)
			time.Sleep(time.Minute)
			p.partition.Send(message.NewMessage("o2", nil), message.NewMessage("o3", nil))
			time.Sleep(time.Minute)
			require.EqualValues(t, 1, p.partition.Acked.Load())
			_, err = servicestate.Resume(t.Context(), roles.Of(p.store), order)
			require.NoError(t, err)
		})
		p.play("o1")
		require.Equal(t, []string{"o1", "o2", "o3"}, p.runs)
		require.Empty(t, p.forecasts())
	})
}

func TestRouted_ALetterHasTheFailureThatMiddlewareOrTheRouterHasHidden(t *testing.T) {
	t.Parallel()
	hiding := func(next message.HandlerFunc) message.HandlerFunc {
		return func(msg *message.Message) ([]*message.Message, error) {
			events, _ := next(msg)
			return events, nil
		}
	}
	for reason, handle := range map[string]message.HandlerFunc{
		io.ErrShortWrite.Error():   func(*message.Message) ([]*message.Message, error) { return nil, io.ErrShortWrite },
		"the handler has panicked": func(*message.Message) ([]*message.Message, error) { panic("out of range") },
		"Payload": func(*message.Message) ([]*message.Message, error) {
			return []*message.Message{message.NewMessage("", make([]byte, 65<<20))}, nil
		},
	} {
		t.Run(reason, func(t *testing.T) {
			inProgram(t, func(t *testing.T, p *program) {
				p.add(handle, hiding, middleware.Recoverer)
				p.play("o1")
				require.Empty(t, p.published)
				require.Len(t, p.forecasts(), 1)
				require.Contains(t, p.forecasts()[0].Letter.Reason, reason)
			})
		})
	}
}

func TestRouted_ASecondCallOfTheHandlerGetsTheEventsOfTheFirst(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.add(p.bill, func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) {
				_, _ = next(msg)
				return next(msg)
			}
		})
		p.play("o1")
		require.Equal(t, []string{"o1"}, p.runs)
		require.Equal(t, []string{"o1"}, p.events())
	})
}

func TestRouted_AHandlerDoesNotRunAfterItsTransaction(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		var isDelayed atomic.Bool
		p.router.AddMiddleware(func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) {
				if !isDelayed.Swap(true) {
					time.Sleep(time.Minute) // the HandlerTimeout ends the transaction meanwhile
				}
				return next(msg)
			}
		})
		p.add(p.bill)
		p.play("o1")
		require.Equal(t, []string{"o1"}, p.runs)
		require.Equal(t, []string{"o1"}, p.events())
	})
}

func TestRouted_AnOrderingKeyGetsTheMetadata(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.add(p.bill)
		p.s.Configure(func(c *oncebox.Settings) {
			c.Defer.OrderingKey = func(msg *message.Message) string { return msg.Metadata.Get("account") }
		})
		for _, sent := range [][2]string{{"poison", "a"}, {"o1", "a"}, {"o2", "b"}} {
			msg := message.NewMessage(sent[0], nil)
			msg.Metadata.Set("account", sent[1])
			p.partition.Send(msg)
		}
		p.play()
		require.Equal(t, []string{"o2"}, p.events())
	})
}

func (p *program) eventProcessor(noSubscriber error) error {
	processor, err := cqrs.NewEventProcessorWithConfig(p.router, oncebox.Processor(p.s, cqrs.EventProcessorConfig{
		Marshaler:              byStruct,
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor: func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return p.partition, noSubscriber
		},
	}))
	require.NoError(p.t, err)
	return processor.AddHandlers(cqrs.NewEventHandler("billing", noting[opened](p)))
}

func TestProcessor_ReturnsTheErrorOfTheProgramsSubscriberConstructor(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		require.ErrorIs(t, p.eventProcessor(io.EOF), io.EOF)
	})
}

func TestProcessor_WorksWithoutAnOnHandle(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		require.NoError(t, p.eventProcessor(nil))
		p.sendValues(opened{"o1", "a"}, opened{"o1", "a"})
		p.play()
		require.Equal(t, []string{"opened o1"}, p.runs)
	})
}

func TestRouted_AnEventThatIsPublishedInSettleIsLikeOneThatIsReturned(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.router.AddHandler("handler", "orders", p.s.Subscriber("paying", p.partition), "paid", p.s.Publisher(), func(msg *message.Message) ([]*message.Message, error) {
			return []*message.Message{message.NewMessage("", []byte("returned"))}, consumer.Settle(msg.Context(), func(ctx context.Context) error {
				return p.s.Publisher().Publish("paid", message.NewMessageWithContext(ctx, "", []byte("settled")))
			})
		}).AddMiddleware(p.s.MiddlewareLeased("paying", consumer.MessageUUID(), consumer.Manual()))
		order := message.NewMessage("o1", nil)
		middleware.SetCorrelationID("c1", order)
		p.partition.Send(order)
		p.play()
		require.Equal(t, []string{"settled", "returned"}, p.events())
		for _, event := range p.published {
			require.Equal(t, []string{"account", "c1"}, []string{event.Metadata[outbox.MetadataKey], middleware.MessageCorrelationID(event)}, string(event.Payload))
		}
	})
}

func TestHandleLeased_AnEventThatIsPublishedInSettleIsLikeOneOfBook(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.s = oncebox.New(oncebox.On(memory.Backend{Store: p.store}), oncebox.Config{
			Broker:    pubsub.Broker{Subscriber: func(string) (message.Subscriber, error) { return p.partition, nil }, Publisher: p, Horizon: time.Hour},
			NoSignals: true, NoMetrics: true, Logger: slog.New(slog.DiscardHandler),
		})
		oncebox.HandleLeased(p.s, "paying", "orders", consumer.Manual(), func(ctx context.Context, _ []byte) (int, error) {
			return 0, consumer.Settle(ctx, func(ctx context.Context) error { return oncebox.Publish(ctx, "paid", []byte("settled")) })
		}, func(ctx context.Context, _ *memory.Tx, _ []byte, _ int) error {
			return oncebox.Publish(ctx, "paid", []byte("booked"))
		})
		p.s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() })
		order := message.NewMessage("o1", nil)
		middleware.SetCorrelationID("c1", order)
		p.partition.Send(order)
		p.play()
		require.Equal(t, []string{"settled", "booked"}, p.events())
		for _, event := range p.published {
			require.Equal(t, []string{"account", "c1"}, []string{event.Metadata[outbox.MetadataKey], middleware.MessageCorrelationID(event)}, string(event.Payload))
		}
	})
}
