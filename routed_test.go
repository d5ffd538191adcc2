package oncebox_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

// program has a router and a subscriber of its own. It is also the publisher of its service's relay.
type program struct {
	*simulation
	s         *simulated
	router    *message.Router
	partition *client.Partition

	mu        sync.Mutex
	runs      []string
	published []*message.Message
}

func inProgram(t *testing.T, test func(*testing.T, *program)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := &program{simulation: simulate(t), partition: client.NewPartition()}
		p.deploy()
		test(t, p)
	})
}

// deploy makes the next service, with an empty router.
func (p *program) deploy() {
	p.router = message.NewDefaultRouter(nil)
	p.s = oncebox.New(oncebox.On(memory.Backend{Store: p.store}), oncebox.Config{
		Broker: pubsub.Broker{Publisher: p, Horizon: time.Hour}, NoSignals: true, NoMetrics: true, Logger: slog.New(slog.NewTextHandler(&p.log, nil)),
	})
	p.s.Configure(func(c *oncebox.Settings) { c.MaxAttempts = 3 })
	p.s.Route(p.router)
}

func (p *program) Publish(_ string, events ...*message.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.published = append(p.published, events...)
	return nil
}

func (*program) Close() error { return nil }

func (p *program) events() (payloads []string) {
	for _, event := range p.published {
		payloads = append(payloads, string(event.Payload))
	}
	return payloads
}

func (p *program) noteRun(id string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.runs = append(p.runs, id)
	return len(slices.DeleteFunc(slices.Clone(p.runs), func(ran string) bool { return ran != id }))
}

// bill returns an event with the message's ID. It fails for "poison", and in the first run of "flaky".
func (p *program) bill(msg *message.Message) ([]*message.Message, error) {
	if runs := p.noteRun(msg.UUID); msg.UUID == "poison" || msg.UUID == "flaky" && runs == 1 {
		return nil, io.EOF
	}
	return []*message.Message{message.NewMessage("", []byte(msg.UUID))}, nil
}

func (p *program) add(handle message.HandlerFunc, inner ...message.HandlerMiddleware) *message.Handler {
	handler := p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", p.partition), "invoices", p.s.Publisher(), handle)
	handler.AddMiddleware(append([]message.HandlerMiddleware{p.s.Middleware("billing", consumer.MessageUUID())}, inner...)...)
	return handler
}

// play sends messages with these IDs and one ordering key, and runs the service for five minutes.
func (p *program) play(ids ...string) {
	p.t.Helper()
	for _, id := range ids {
		msg := message.NewMessage(id, nil)
		msg.Metadata.Set(outbox.MetadataKey, "account")
		p.partition.Send(msg)
	}
	p.s.Configure(func(c *oncebox.Settings) {
		c.Outbox.Key = func(string, *message.Message) string { return "account" }
	})
	p.run(p.s, 5*time.Minute)
}

func (p *program) refusal() error {
	p.partition.Send(message.NewMessage("o1", nil))
	ctx, cancel := context.WithCancel(p.t.Context())
	defer time.AfterFunc(time.Minute, cancel).Stop()
	return p.s.Run(ctx)
}

func TestRouted_TakesEffectOnceWhateverMiddlewareTheRouterHas(t *testing.T) {
	t.Parallel()
	retry := middleware.Retry{MaxRetries: 2}.Middleware
	swallowing := func(next message.HandlerFunc) message.HandlerFunc {
		return func(msg *message.Message) ([]*message.Message, error) {
			events, _ := next(msg)
			return events, nil
		}
	}
	for name, around := range map[string]message.HandlerMiddleware{
		"none": middleware.CorrelationID, "Retry": retry, "Duplicator": middleware.Duplicator, "Timeout": middleware.Timeout(time.Second), "a poison queue": swallowing,
	} {
		for _, where := range []string{"outside", "inside"} {
			t.Run(name+"/"+where, func(t *testing.T) {
				inProgram(t, func(t *testing.T, p *program) {
					if where == "outside" {
						p.router.AddMiddleware(around)
						p.add(p.bill)
					} else {
						p.add(p.bill, around)
					}
					p.play("o1", "flaky", "o1", "o2", "poison", "o3")
					require.Equal(t, []string{"o1", "flaky", "o2", "o3"}, p.events())
					require.Equal(t, []string{"o1", "flaky", "flaky", "o2", "poison", "poison", "poison", "o3"}, p.runs)
					require.Len(t, p.forecasts(), 1)
					require.EqualValues(t, 6, p.partition.Acked.Load())
				})
			})
		}
	}
}

func TestRouted_EventsPassTheDecoratorsAndGetTheirKey(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	inProgram(t, func(t *testing.T, p *program) {
		p.router.AddPublisherDecorators(message.MessageTransformPublisherDecorator(func(event *message.Message) {
			event.Metadata.Set("tenant", event.Context().Value(tenantKey{}).(string))
		}))
		p.add(func(msg *message.Message) ([]*message.Message, error) {
			msg.Ack() // as some of Watermill's examples do
			time.Sleep(time.Second)
			return []*message.Message{message.NewMessageWithContext(context.WithValue(context.Background(), tenantKey{}, "acme"), "", nil)}, nil
		})
		p.play("o1")
		require.Len(t, p.published, 1)
		require.Equal(t, []string{"acme", "account"}, []string{p.published[0].Metadata["tenant"], p.published[0].Metadata[outbox.MetadataKey]})
	})
}

func TestRouted_KeepsAMessageThatDidNotGetThroughTheRouter(t *testing.T) {
	t.Parallel()
	before := func(act func(message.HandlerFunc, *message.Message) error) message.HandlerMiddleware {
		return func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) { return nil, act(next, msg) }
		}
	}
	for name, c := range map[string]struct {
		outer, inner message.HandlerMiddleware
		reason       string
	}{
		"InstantAck": {outer: middleware.InstantAck, reason: "remove InstantAck"},
		"a filter":   {outer: before(func(message.HandlerFunc, *message.Message) error { return nil }), reason: "add a filter after"},
		"a check":    {outer: before(func(message.HandlerFunc, *message.Message) error { return io.EOF }), reason: "has refused the message"},
		"a late error": {reason: "nacked the message after", outer: before(func(next message.HandlerFunc, msg *message.Message) error {
			_, _ = next(msg)
			return io.EOF
		})},
		"a hidden late error": {reason: "has dropped events", outer: before(func(next message.HandlerFunc, msg *message.Message) error {
			_, _ = next(msg)
			return nil
		})},
		"a nack":  {inner: before(func(_ message.HandlerFunc, msg *message.Message) error { msg.Nack(); return nil }), reason: "nacked by the handler"},
		"a panic": {inner: before(func(message.HandlerFunc, *message.Message) error { panic("out of range") }), reason: "out of range"},
	} {
		t.Run(name, func(t *testing.T) {
			inProgram(t, func(t *testing.T, p *program) {
				if c.outer != nil {
					p.router.AddMiddleware(c.outer)
					p.add(p.bill)
				} else {
					p.add(p.bill, c.inner)
				}
				p.play("o1")
				require.Empty(t, p.published)
				require.Len(t, p.forecasts(), 1)
				require.Contains(t, p.forecasts()[0].Letter.Reason, c.reason)
			})
		})
	}
}

// forgetful is a Deduplicator's repository without a goroutine.
type forgetful struct{}

func (forgetful) IsDuplicate(context.Context, string) (bool, error) { return false, nil }

func TestRouted_RefusesADeduplicatorAndKeepsTheMessageThatItHasNoted(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.add(p.bill, (&middleware.Deduplicator{Repository: forgetful{}}).Middleware)
		require.ErrorContains(t, p.refusal(), "Deduplicator would drop the retries")
		require.Empty(t, p.runs)
		require.Len(t, p.forecasts(), 1)
	})
}

func TestRouted_GetsWhatIsPublishedAsSoonAsTheRouterRuns(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		channel := gochannel.NewGoChannel(gochannel.Config{}, nil)
		p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", slowToSubscribe{channel}), "invoices", p.s.Publisher(), p.bill).
			AddMiddleware(p.s.Middleware("billing", consumer.MessageUUID()))
		published := make(chan error, 1)
		go func() {
			<-p.router.Running()
			published <- channel.Publish("orders", message.NewMessage("o1", nil))
		}()
		p.play()
		require.NoError(t, <-published)
		require.Equal(t, []string{"o1"}, p.events())
	})
}

type slowToSubscribe struct{ message.Subscriber }

func (s slowToSubscribe) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	time.Sleep(time.Second)
	return s.Subscriber.Subscribe(ctx, topic)
}

func TestRouted_RefusesAWiringThatWouldNotProtect(t *testing.T) {
	t.Parallel()
	byID := consumer.MessageUUID()
	for says, wire := range map[string]func(*program){
		"no Middleware of that name": func(p *program) {
			p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", p.partition), "", nil, p.bill)
		},
		"no Subscriber of that name": func(p *program) {
			p.router.AddHandler("handler", "orders", p.partition, "", nil, p.bill).AddMiddleware(p.s.Middleware("billing", byID))
		},
		"its Middleware is on no handler": func(p *program) {
			p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", p.partition), "", nil, p.bill)
			p.s.Middleware("billing", byID)
		},
		"is on two handlers": func(p *program) {
			from := p.s.Subscriber("billing", p.partition)
			p.router.AddMiddleware(p.s.Middleware("billing", byID))
			p.router.AddHandler("first", "orders", from, "", nil, p.bill)
			p.router.AddHandler("second", "refunds", from, "", nil, p.bill)
		},
		"in place of router.Run": func(p *program) {
			p.router.AddHandler("other", "refunds", client.NewPartition(), "", nil, p.bill)
			p.router = message.NewDefaultRouter(nil)
			p.add(p.bill)
			p.s.Go(p.router.Run)
		},
		"its router has no handlers": func(*program) {},
		"its publisher is a oncebox_test.program": func(p *program) {
			p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", p.partition), "invoices", p, p.bill).AddMiddleware(p.s.Middleware("billing", byID))
		},
		"keep the message's context": func(p *program) {
			p.router.AddMiddleware(func(next message.HandlerFunc) message.HandlerFunc {
				return func(msg *message.Message) ([]*message.Message, error) { return next(msg.Copy()) }
			})
			p.add(p.bill)
		},
		"or use CopyWithContext": func(p *program) {
			p.add(p.bill, func(next message.HandlerFunc) message.HandlerFunc {
				return func(msg *message.Message) ([]*message.Message, error) { return next(msg.Copy()) }
			})
		},
		"and of a router too": func(p *program) {
			p.add(p.bill)
			oncebox.Handle(p.s, "billing", "orders", func(context.Context, *memory.Tx, []byte) error { return nil })
		},
		"observe with the Middleware of consumer.New": func(p *program) {
			p.add(p.bill)
			p.s.Configure(func(c *oncebox.Settings) { c.Mode = dedup.Observe })
		},
		"AckCommandHandlingErrors": func(p *program) {
			p.add(p.bill)
			oncebox.Processor(p.s, cqrs.CommandProcessorConfig{AckCommandHandlingErrors: true})
		},
	} {
		t.Run(says, func(t *testing.T) {
			inProgram(t, func(t *testing.T, p *program) {
				wire(p)
				require.ErrorContains(t, p.refusal(), says)
				require.Empty(t, p.runs)
				require.Empty(t, p.forecasts())
				require.Zero(t, p.partition.Acked.Load())
			})
		})
	}
}

func TestRouted_RefusesAnotherKey(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.add(p.bill)
		p.play("o1")
		p.deploy()
		p.router.AddHandler("handler", "orders", p.s.Subscriber("billing", p.partition), "", nil, p.bill).AddMiddleware(p.s.Middleware("billing", consumer.PayloadHash()))
		require.ErrorContains(t, p.refusal(), "its key was MessageUUID(), and now is PayloadHash()")
	})
}

func TestRouted_KeepsTheClaimsOfAConsumerWithoutAService(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		former, err := consumer.New(p.store, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
		require.NoError(t, err)
		require.NoError(t, client.Deliver(t.Context(), former, consumer.Delivery{Topic: "orders", ID: "o1"}, func(context.Context) error { return nil }))
		p.add(p.bill)
		p.play("o1", "o2")
		require.Equal(t, []string{"o2"}, p.runs)
	})
}

func TestRouted_IsPausedAndRedrivenWithTheProgramsSubscriber(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.add(p.bill)
		p.play("poison")
		order := servicestate.PauseOrder{Consumer: "billing", Who: "ann", Why: "a test", Now: time.Now()}
		_, err := servicestate.Pause(t.Context(), roles.Of(p.store), order)
		require.NoError(t, err)

		p.deploy()
		p.add(func(msg *message.Message) ([]*message.Message, error) {
			return []*message.Message{message.NewMessage("", []byte(msg.UUID))}, nil
		})
		time.AfterFunc(2*time.Minute, func() {
			require.EqualValues(t, 1, p.partition.Acked.Load())
			_, err := servicestate.Resume(t.Context(), roles.Of(p.store), order)
			require.NoError(t, err)
			time.Sleep(time.Minute)
			p.do(repair.Redrive{Order: byAnn, Letters: only(p.forecasts()[0])})
		})
		p.play("o1")
		require.Equal(t, []string{"o1", "poison"}, p.events())
	})
}

func TestRouted_UnderALeaseStoresEventsWithTheSuccess(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.router.AddHandler("handler", "orders", p.s.Subscriber("paying", p.partition), "paid", p.s.Publisher(), p.bill).
			AddMiddleware(p.s.MiddlewareLeased("paying", consumer.MessageUUID(), consumer.Manual()))
		p.play("o1", "o1", "flaky")
		require.Equal(t, []string{"o1"}, p.events())
		require.Equal(t, []string{"o1", "flaky"}, p.runs)
		require.Equal(t, dedup.ClassIndeterminate, p.forecasts()[0].Letter.Class)
	})
}

func TestRouted_AHandlerThatStopsEndsTheService(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.router.AddHandler("other", "refunds", client.NewPartition(), "", nil, p.bill)
		time.AfterFunc(30*time.Second, p.add(p.bill).Stop)
		require.ErrorContains(t, p.refusal(), "its handler was stopped")
	})
}

type (
	opened struct {
		ID      string `once:"key"`
		Account string `once:"order"`
	}
	closed  opened
	renamed opened
)

var byStruct = cqrs.JSONMarshaler{GenerateName: cqrs.StructName}

func (p *program) sendValues(values ...any) {
	for _, value := range values {
		msg, err := byStruct.Marshal(value)
		require.NoError(p.t, err)
		p.partition.Send(msg)
	}
}

func noting[T opened | closed](p *program) func(context.Context, *T) error {
	return func(_ context.Context, event *T) error {
		if p.noteRun(byStruct.Name(event) + " " + opened(*event).ID); opened(*event).ID == "poison" {
			return errors.New("no such account")
		}
		return nil
	}
}

// careless is an OnHandle that runs the handler twice, and hides its failures.
func careless(msg *message.Message, handle func(context.Context, any) error, value any) error {
	_, _ = handle(msg.Context(), value), handle(msg.Context(), value)
	return nil
}

// process adds a processor of a kind, with the hook of the service or by oncebox.Processor.
func (p *program) process(kind string, isHooked bool) {
	var err error
	switch kind {
	case "events":
		config := cqrs.EventProcessorConfig{
			OnHandle: func(params cqrs.EventProcessorOnHandleParams) error {
				return careless(params.Message, params.Handler.Handle, params.Event)
			},
			Marshaler: byStruct, AckOnUnknownEvent: true,
			GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "accounts", nil },
			SubscriberConstructor: func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
				return p.partition, nil
			},
		}
		if isHooked {
			config.OnHandle = p.s.Events()
		} else {
			config = oncebox.Processor(p.s, config)
		}
		processor, _ := cqrs.NewEventProcessorWithConfig(p.router, config)
		err = processor.AddHandlers(cqrs.NewEventHandler("books", noting[opened](p)))
	case "group":
		config := cqrs.EventGroupProcessorConfig{
			OnHandle: func(params cqrs.EventGroupProcessorOnHandleParams) error {
				return careless(params.Message, params.Handler.Handle, params.Event)
			},
			Marshaler:              byStruct,
			GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) { return "accounts", nil },
			SubscriberConstructor: func(cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) {
				return p.partition, nil
			},
		}
		if isHooked {
			config.OnHandle = p.s.EventGroups()
		} else {
			config = oncebox.Processor(p.s, config)
		}
		processor, _ := cqrs.NewEventGroupProcessorWithConfig(p.router, config)
		err = processor.AddHandlersGroup("books", cqrs.NewGroupEventHandler(noting[opened](p)), cqrs.NewGroupEventHandler(noting[closed](p)))
	case "commands":
		config := cqrs.CommandProcessorConfig{
			OnHandle: func(params cqrs.CommandProcessorOnHandleParams) error {
				return careless(params.Message, params.Handler.Handle, params.Command)
			},
			Marshaler:              byStruct,
			GenerateSubscribeTopic: func(cqrs.CommandProcessorGenerateSubscribeTopicParams) (string, error) { return "accounts", nil },
			SubscriberConstructor: func(cqrs.CommandProcessorSubscriberConstructorParams) (message.Subscriber, error) {
				return p.partition, nil
			},
		}
		if isHooked {
			config.OnHandle = p.s.Commands()
		} else {
			config = oncebox.Processor(p.s, config)
		}
		processor, _ := cqrs.NewCommandProcessorWithConfig(p.router, config)
		err = processor.AddHandlers(cqrs.NewCommandHandler("books", noting[opened](p)))
	}
	require.NoError(p.t, err)
}

func TestProcessor_KeepsTheClaimsOfItsHookAndRefusesOtherKeys(t *testing.T) {
	t.Parallel()
	for kind, want := range map[string][]string{
		"events": {"opened a1", "opened a2"}, "commands": {"opened a1", "opened a2"}, "group": {"opened a1", "opened a2", "closed a2"},
	} {
		t.Run(kind, func(t *testing.T) {
			inProgram(t, func(t *testing.T, p *program) {
				p.s = oncebox.New(oncebox.On(memory.Backend{Store: p.store}), oncebox.Config{Broker: pubsub.Broker{Publisher: p, Horizon: time.Hour}, NoSignals: true, NoMetrics: true})
				p.s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead = consumer.ContinueKey })
				p.process(kind, true)
				p.s.Go(p.router.Run)
				p.sendValues(opened{"a1", "ann"})
				p.play()

				p.deploy()
				p.router.AddMiddleware(middleware.Duplicator)
				p.process(kind, false)
				p.sendValues(opened{"a1", "ann"}, opened{"a2", "ann"}, closed{"a2", "ann"}, closed{"a2", "ann"})
				p.play()
				require.Equal(t, want, p.runs)
				require.Empty(t, p.forecasts())

				p.deploy()
				p.process(kind, false)
				p.s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() })
				require.ErrorContains(t, p.refusal(), "Configure the Key and the Fingerprint that it had")
			})
		})
	}
}

func TestProcessor_HoldsAKeyAndKeepsWhatItCannotRead(t *testing.T) {
	t.Parallel()
	inProgram(t, func(t *testing.T, p *program) {
		p.process("group", false)
		garbled := message.NewMessage("garbled", []byte("not JSON, but a secret"))
		garbled.Metadata.Set("name", "opened")
		p.partition.Send(garbled)
		p.sendValues(opened{"poison", "ann"}, closed{"a1", "ann"}, renamed{"a2", "bob"}, opened{"a3", "bob"})
		p.play()
		require.Equal(t, []string{"opened poison", "opened a3", "opened poison", "opened poison"}, p.runs)
		require.Len(t, p.forecasts(), 3)
		require.NotContains(t, p.log.String(), "secret")
	})
}
