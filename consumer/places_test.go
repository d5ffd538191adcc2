package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

func refused(err error) bool { return errors.Is(err, consumer.ErrSeveralHandlers) }

func acked(err error) bool { return err == nil }

// topics are about the same orders.
var topics = []string{"placed", "paid", "shipped"}

func TestMiddleware_OfTheRouterAcksNothingAndSaysWhatToDo(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	stop := s.run(func(router *message.Router) {
		router.AddMiddleware(s.noting(s.consumer(nil).Middleware))
		for _, topic := range topics {
			router.AddConsumerHandler("on "+topic, topic, s.subscribe(), s.write)
		}
	})
	s.awaitStart(3)
	for _, topic := range topics {
		s.publish(topic, "7")
	}
	s.await("each message comes back", func() bool { times, _ := s.told(refused); return times >= 9 })
	stop()
	times, _ := s.told(acked)
	require.Zero(t, times)
	require.Empty(t, s.handled())
	require.Empty(t, s.letters())
	_, texts := s.told(refused)
	require.Regexp(t, `consumer shop: is on handler "on \w+" of topic "\w+" and on .*: make a consumer for each, with a Name of its own`, texts)

	// As it says.
	stop = s.run(func(router *message.Router) {
		for _, topic := range topics {
			own := s.consumer(func(config *consumer.Config) { config.Name = topic })
			router.AddConsumerHandler("on "+topic, topic, s.subscribe(), s.write).AddMiddleware(own.Middleware)
		}
	})
	s.await("each message is handled", func() bool { return len(s.handled()) == 3 })
	stop()
	require.Equal(t, map[string]int{"placed": 1, "paid": 1, "shipped": 1}, s.handled())
}

// An order is paid by one provider, whichever hears of it first.
func TestLeased_OnSeveralHandlersDropsNothing(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	paying, err := consumer.NewLeased(s.store(), consumer.LeasedConfig{
		Config: consumer.Config{Name: "shop", Key: consumer.Metadata("order_id"), NackDelay: 1}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	stop := s.run(func(router *message.Router) {
		for _, topic := range topics {
			router.AddConsumerHandler("by "+topic, topic, s.subscribe(), func(msg *message.Message) error {
				return consumer.Settle(msg.Context(), func(ctx context.Context) error {
					msg.SetContext(ctx)
					return s.write(msg)
				})
			}).AddMiddleware(s.noting(paying.Middleware))
		}
	})
	defer stop()
	s.awaitStart(3)
	for i, topic := range topics {
		s.publish(topic, "7", fmt.Sprint("own ", i))
	}
	s.await("all are acked", func() bool { times, _ := s.told(acked); return times == 6 })
	all := 0
	for _, times := range s.handled() {
		all += times
	}
	require.Equal(t, 4, all)
	letters := s.letters()
	require.Len(t, letters, 2)
	for _, letter := range letters {
		require.Equal(t, dedup.ClassKeyReused, letter.Class)
	}
}

// One process may get the messages of one topic only, and another has handled those of the other.
func TestMiddleware_OfTheRouterAcksNothingWhereOneTopicIsSilent(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	s.publish("placed", "7")
	stop := s.run(func(router *message.Router) {
		router.AddConsumerHandler("on placed", "placed", s.subscribe(), s.write).AddMiddleware(s.consumer(nil).Middleware)
	})
	s.await("handled", func() bool { times, _ := s.told(acked); return times == 1 })
	stop()

	stop = s.run(func(router *message.Router) {
		router.AddMiddleware(s.noting(s.consumer(nil).Middleware))
		router.AddConsumerHandler("on shipped", "shipped", s.subscribe(), s.write)
		router.AddConsumerHandler("on paid", "paid", s.subscribe(), s.write)
	})
	s.awaitStart(2)
	s.publish("paid", "7")
	s.await("refused", func() bool { times, _ := s.told(refused); return times >= 3 })
	stop()
	times, _ := s.told(acked)
	require.Equal(t, 1, times)
}

func TestMiddleware_OfHandlersThatWereWrappedBeforeIsToldByTheirMessages(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(*consumer.Consumer, message.HandlerFunc) message.HandlerFunc{
		"once": func(shared *consumer.Consumer, handler message.HandlerFunc) message.HandlerFunc {
			return shared.Middleware(handler)
		},
		"for each message": func(shared *consumer.Consumer, handler message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) { return shared.Middleware(handler)(msg) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openShop(t)
			shared := s.consumer(nil)
			stop := s.run(func(router *message.Router) {
				for _, topic := range topics {
					router.AddHandler(topic, topic, s.subscribe(), "", s.channel, wrap(shared, s.handle))
				}
			})
			defer stop()
			s.publish("placed", "7")
			s.await("handled", func() bool { return s.handled()["placed"] == 1 })
			s.publish("paid", "7")
			s.await("refused", func() bool { return s.refusals() >= 3 })
			s.publish("placed", "8")
			s.publish("shipped", "7")
			s.await("refused", func() bool { return s.refusals() >= 12 })
			times, _ := s.told(acked)
			require.Equal(t, 1, times)
		})
	}
}

// As while producers move from one topic to another, and send to both.
func TestMiddleware_OneHandlerForSeveralTopicsHandlesEachIntentOnce(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	wrapped := s.consumer(nil).Middleware(s.handle)
	stop := s.run(func(router *message.Router) {
		for _, topic := range topics {
			router.AddHandler("billing "+topic, topic, s.subscribe(), "", s.channel, wrapped)
		}
	})
	defer stop()
	s.publish("placed", "7")
	s.await("handled", func() bool { times, _ := s.told(acked); return times == 1 })
	s.publish("paid", "7", "8")
	s.publish("shipped", "8", "9")
	s.await("handled", func() bool { times, _ := s.told(acked); return times == 5 })
	all := 0
	for _, times := range s.handled() {
		all += times
	}
	require.Equal(t, 3, all)
	times, texts := s.told(refused)
	require.Zero(t, times, texts)
}

func TestMiddleware_OnOneHandlerWorksInManyProcessesAndAfterItsRename(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	const each = 5
	one, other := s.consumer(nil), s.consumer(nil) // processes
	shared := s.consumer(nil)
	for round, process := range []*consumer.Consumer{one, other, shared, shared, shared} { // the last begins its router anew
		silent := round == 3 // so that no message has told where it was
		for i := range each {
			if !silent {
				s.publish("placed", fmt.Sprint(round, "-", i))
			}
		}
		stop := s.run(func(router *message.Router) {
			topic := "placed"
			if silent {
				topic = "nothing comes here"
			}
			router.AddConsumerHandler(fmt.Sprint("billing ", round), topic, s.subscribe(), s.write).AddMiddleware(process.Middleware)
		})
		if !silent {
			s.await("handled", func() bool { return s.handled()["placed"] == each*min(round+1, 4) })
		}
		stop()
	}
	_, err := shared.Middleware(s.handle)(order("by hand"))
	require.NoError(t, err)
	times, texts := s.told(refused)
	require.Zero(t, times, texts)
}

// It runs alone, since the count is that of the process.
func TestMiddleware_ForcesNoGarbageCollection(t *testing.T) {
	forced := func() uint32 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.NumForcedGC
	}
	s, before := openShop(t), forced()

	billing := s.consumer(nil)
	for round, topic := range topics { // each router replaces the one before
		stop := s.run(func(router *message.Router) {
			router.AddConsumerHandler("on "+topic, topic, s.subscribe(), s.write).AddMiddleware(billing.Middleware)
		})
		s.publish(topic, fmt.Sprint(round))
		s.await("handled", func() bool { return s.handled()[topic] == 1 })
		stop()
	}
	times, texts := s.told(refused)
	require.Zero(t, times, texts)

	paying, err := consumer.NewLeased(s.store(), consumer.LeasedConfig{
		Config: consumer.Config{Name: "paying", Key: consumer.Metadata("order_id"), Beside: []string{"shop"}}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	stop := s.run(func(router *message.Router) {
		for _, topic := range topics {
			router.AddConsumerHandler("by "+topic, topic, s.subscribe(), func(*message.Message) error { return nil }).AddMiddleware(paying.Middleware)
		}
	})
	s.await("all are acked", func() bool { times, _ := s.told(acked); return times == 2*len(topics) })
	stop()
	require.Equal(t, before, forced())
}

type stockChanged struct{ ID string }

func TestCQRS_EventHandlersNeedAConsumerEach(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	marshaler := cqrs.JSONMarshaler{}
	event, err := marshaler.Marshal(&stockChanged{"7"})
	require.NoError(t, err)
	event.Metadata.Set("order_id", "7")
	require.NoError(t, s.channel.Publish("placed", event))
	run := func(onHandle func(cqrs.EventProcessorOnHandleParams) error) (stop func()) {
		return s.run(func(router *message.Router) {
			processor, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
				GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "placed", nil },
				SubscriberConstructor: func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
					return s.subscribe(), nil
				},
				OnHandle: onHandle, Marshaler: marshaler,
			})
			require.NoError(t, err)
			handle := func(ctx context.Context, _ *stockChanged) error { return s.write(cqrs.OriginalMessageFromCtx(ctx)) }
			require.NoError(t, processor.AddHandlers(cqrs.NewEventHandler("bill", handle), cqrs.NewEventHandler("ship", handle)))
		})
	}
	own := map[string]*consumer.Consumer{}
	for _, name := range []string{"bill", "ship"} {
		own[name] = s.consumer(func(config *consumer.Config) { config.Name, config.Beside = name, []string{"shop", "bill", "ship"} })
	}
	stop := run(func(params cqrs.EventProcessorOnHandleParams) error {
		return own[params.Handler.HandlerName()].HandleEvent(params)
	})
	s.await("both have handled it", func() bool { return s.handled()["placed"] == 2 })
	stop()

	stop = run(s.consumer(func(config *consumer.Config) { config.Beside = []string{"bill", "ship"} }).HandleEvent)
	s.await("refused", func() bool { times, _ := s.told(refused); return times >= 3 })
	stop()
	times, _ := s.told(acked)
	require.LessOrEqual(t, times, 3, "one may come before anybody can know of the other")
}

func TestMiddleware_TwiceAroundAHandlerSaysWhatToDo(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	all := b.HandleAll(func(context.Context, []*message.Message) error {
		t.Error("the handler has run")
		return nil
	})
	err := b.nacked(order("1"), func(msg *message.Message) ([]*message.Message, error) { return nil, all(msg) })
	require.ErrorContains(t, err, "around this handler twice")
	require.Empty(t, b.letters(), "it is not the message's fault")
}
