package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func ordersOf(ids ...string) (messages []*message.Message) {
	for _, id := range ids {
		messages = append(messages, order(id))
	}
	return messages
}

// passesThrough lets a consumer ask for batches without a router.
func passesThrough(config *consumer.Config) { config.OuterCodePassesThrough = true }

// together hands messages over as one, and returns those that are acked.
func (b *bed) together(handler message.HandlerFunc, messages ...*message.Message) (acked []string, batch *message.Message) {
	b.t.Helper()
	batch = consumer.NewBatch(b.t.Context(), nil, messages)
	produced, err := handler(batch)
	require.NoError(b.t, err)
	require.Empty(b.t, produced)
	for _, msg := range messages {
		select {
		case <-msg.Acked():
			acked = append(acked, msg.Metadata.Get("order_id"))
		default:
		}
	}
	return acked, batch
}

// A subscriber delivers again all that follows a message without an outcome.
func TestBatch_AnUnwantedMessageIsCountedOnceThoughItsBatchEndsEarly(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) {
		passesThrough(config)
		config.Wants = func(msg *message.Message) bool { return msg.Metadata.Get("order_id") != "unwanted" }
	})
	b.faulty.commits = []error{store.ErrUnavailable}
	acked, _ := b.together(b.Middleware(bill), ordersOf("unwanted", "1", "unwanted", "2")...)
	require.Equal(t, []string{"unwanted"}, acked)
	ignored := func() int {
		return len(slices.DeleteFunc(b.outcomes(), func(kind consumer.EventKind) bool { return kind != consumer.EventIgnored }))
	}
	require.Equal(t, 1, ignored())

	b.acked(order("1"), bill)
	acked, _ = b.together(b.Middleware(bill), ordersOf("2", "unwanted")...)
	require.Equal(t, []string{"2", "unwanted"}, acked)
	require.Equal(t, 2, ignored())
}

func TestBatch_WhatHandlersSendHasTheIDsThatItHasSingly(t *testing.T) {
	t.Parallel()
	sent := func(deliver func(b *bed, handler message.HandlerFunc)) map[string]string {
		b := setup(t, nil)
		deliver(b, func(msg *message.Message) ([]*message.Message, error) {
			for _, topic := range []string{"invoices", "mails"} {
				err := outbox.Append(msg.Context(), b.memory, outbox.Message{Topic: topic, Key: msg.Metadata.Get("order_id"), Payload: []byte("1")})
				if err != nil {
					return nil, err
				}
			}
			return nil, nil
		})
		ids := make(map[string]string)
		published := make(chan store.Outgoing, 4)
		relay, err := outbox.NewRelay(b.memory, passedOn(published), outbox.RelayConfig{})
		require.NoError(t, err)
		running, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- relay.Run(running) }()
		for range 4 {
			one := <-published
			ids[one.Topic+" "+one.Key] = one.ID
		}
		stop()
		require.NoError(t, <-ended)
		return ids
	}
	singly := sent(func(b *bed, handler message.HandlerFunc) {
		b.acked(order("1"), handler)
		b.acked(order("2"), handler)
	})
	require.Equal(t, singly, sent(func(b *bed, handler message.HandlerFunc) {
		acked, _ := b.together(b.Middleware(handler), ordersOf("1", "2")...)
		require.Equal(t, []string{"1", "2"}, acked)
	}))
	require.Equal(t, singly, sent(func(b *bed, handler message.HandlerFunc) {
		all := b.HandleAll(func(_ context.Context, messages []*message.Message) error {
			for _, msg := range messages {
				if _, err := handler(msg); err != nil {
					return err
				}
			}
			return nil
		})
		b.together(func(msg *message.Message) ([]*message.Message, error) { return nil, all(msg) }, ordersOf("1", "2")...)
	}))
}

// passedOn is a sink that gives away what it publishes.
type passedOn chan<- store.Outgoing

func (p passedOn) Publish(_ context.Context, page outbox.Page) []error {
	for _, one := range page.Messages {
		p <- one
	}
	return make([]error, len(page.Messages))
}

func TestBatch_WhatMeetsAnOldClaimDoesSoAlone(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) {
		config.Fingerprint = func(msg *message.Message) (dedup.Fingerprint, error) {
			return dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "payload"}}}.
				Fingerprint(map[string]dedup.Value{"payload": dedup.String(string(msg.Payload))})
		}
	})
	b.acked(order("2"), bill)
	reused := order("2")
	reused.Payload = message.Payload(`{"other": true}`)
	messages := append(ordersOf("1", "2"), reused, order("3"))
	acked, batch := b.together(b.Middleware(bill), messages...)
	require.Equal(t, []string{"1", "2"}, acked)
	require.Same(t, reused, consumer.FeedbackFor(batch).ComesAlone())
	b.effects("1", "2")
	acked, _ = b.together(b.Middleware(bill), ordersOf("3", "4")...)
	require.Equal(t, []string{"3", "4"}, acked, "the claim behind it was given back")
	require.Empty(t, b.letters())
	b.acked(reused, bill)
	b.dead(dedup.ClassKeyReused)
}

func TestBatch_OneThatIsInWorkElsewhereIsLeft(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	started, done := make(chan struct{}), make(chan struct{})
	owner := make(chan error)
	go func() { owner <- b.handle(order("2"), until(started, done)) }()
	<-started
	messages := ordersOf("1", "2", "3")
	acked, batch := b.together(b.Middleware(bill), messages...)
	require.Equal(t, []string{"1"}, acked)
	require.Same(t, messages[1], consumer.FeedbackFor(batch).ComesAlone())
	close(done)
	require.NoError(t, <-owner)
}

func TestBatch_EndsEarlyWhenItsTimeIsOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		slow := b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			time.Sleep(400 * time.Millisecond)
			return bill(msg)
		})
		acked, batch := b.together(slow, ordersOf("1", "2", "3", "4", "5")...)
		require.Equal(t, []string{"1", "2", "3"}, acked)
		require.Nil(t, consumer.FeedbackFor(batch).ComesAlone())
		require.Equal(t, 3, consumer.FeedbackFor(batch).Room(), "so many can be done in time")
		b.effects("1", "2", "3")
		acked, _ = b.together(slow, ordersOf("4", "5")...)
		require.Equal(t, []string{"4", "5"}, acked)
	})
}

func TestBatch_EndsEarlyWhenItsSubscriberStops(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ending := make(chan struct{})
	messages := ordersOf("1", "2", "3")
	batch := consumer.NewBatch(t.Context(), ending, messages)
	_, err := b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if msg.Metadata.Get("order_id") == "2" {
			close(ending)
		}
		return bill(msg)
	})(batch)
	require.NoError(t, err)
	b.effects("1", "2")
	_, err = b.Middleware(bill)(consumer.NewBatch(t.Context(), ending, messages[2:]))
	require.NoError(t, err)
	b.effects("1", "2")
}

func TestBatch_OneThatWouldChangeTheNextIsTheLast(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.faulty.last = 1 // as after a SET
	acked, batch := b.together(b.Middleware(bill), ordersOf("1", "2", "3")...)
	require.Equal(t, []string{"1", "2"}, acked)
	require.Nil(t, consumer.FeedbackFor(batch).ComesAlone())
	b.effects("1", "2")
}

func TestBatch_IsNotHalvedAfterAWriteThatCouldNotBeUndone(t *testing.T) {
	t.Parallel()
	for room, fault := range map[int]error{2: dedup.Permanent(errors.New("wrong")), 1: dedup.Permanent(store.ErrAborted)} {
		b := setup(t, passesThrough)
		all := b.HandleAll(func(context.Context, []*message.Message) error { return fault })
		acked, batch := b.together(func(msg *message.Message) ([]*message.Message, error) { return nil, all(msg) }, ordersOf("1", "2", "3", "4")...)
		require.Empty(t, acked)
		require.Equal(t, room, consumer.FeedbackFor(batch).Room())
	}
}

func TestBatch_ADatabaseThatIsAwayIsAskedByOne(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) { config.StoreRetries = -1 })
	b.faulty.begins = []error{store.ErrUnavailable}
	require.ErrorIs(t, b.nacked(order("1"), bill), store.ErrUnavailable)
	acked, batch := b.together(b.Middleware(bill), ordersOf("1", "2")...)
	require.Empty(t, acked)
	require.Equal(t, 1, consumer.FeedbackFor(batch).Room())
	for range 10 { // all but the first are duplicates
		b.acked(order("1"), bill)
	}
	acked, batch = b.together(b.Middleware(bill), ordersOf("2", "3")...)
	require.Equal(t, []string{"2", "3"}, acked)
	require.Equal(t, 2, consumer.FeedbackFor(batch).Room(), "it grows again")
}

// A SET in each handler ends each batch after one message; the claims of the others were in vain.
func TestBatch_HandlersThatAlwaysEndItGetFewMore(t *testing.T) {
	t.Parallel()
	b := setup(t, passesThrough)
	b.faulty.alone = true
	claimed, room := 0, 100
	for next := 0; next < 100; {
		var all []*message.Message
		for i := range min(room, 100-next) {
			all = append(all, order(fmt.Sprint(next+i)))
		}
		claimed += len(all)
		if len(all) == 1 {
			consumer.WithStamp(all[0], time.Now(), "kafka")
			answers := consumer.FeedbackFor(all[0])
			b.acked(all[0], bill)
			room, next = answers.Room(), next+1
			continue
		}
		acked, batch := b.together(b.Middleware(bill), all...)
		next += len(acked)
		room = consumer.FeedbackFor(batch).Room()
	}
	require.Less(t, claimed, 100+100+20)
}

// A router says in the context from which topic a message is. Then it says it for a whole batch.
func TestBatch_MessagesHaveTheKeyThatTheyHaveSingly(t *testing.T) {
	t.Parallel()
	type topic struct{}
	b := setup(t, func(config *consumer.Config) {
		config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			from, _ := msg.Context().Value(topic{}).(string)
			return dedup.Key{Scope: from, ID: msg.Metadata.Get("order_id")}, nil
		})
	})
	from := func(name string) context.Context { return context.WithValue(t.Context(), topic{}, name) }
	for _, name := range []string{"orders", "returns"} {
		batch := consumer.NewBatch(from(name), nil, ordersOf("1", "2"))
		_, err := b.Middleware(bill)(batch)
		require.NoError(t, err)
		require.Nil(t, consumer.FeedbackFor(batch).ComesAlone())
	}
	again := order("2")
	again.SetContext(from("returns"))
	b.acked(again, bill)
	require.Equal(t, []consumer.EventKind{
		consumer.EventClaimed, consumer.EventClaimed, consumer.EventClaimed, consumer.EventClaimed, consumer.EventDuplicate,
	}, b.outcomes())
}

func TestBatch_ContextsOfItsHandlersEndWithThem(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	var before context.Context
	acked, _ := b.together(b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if before != nil && before.Err() == nil {
			return nil, errors.New("the context of the one before goes on")
		}
		before = msg.Context()
		return bill(msg)
	}), ordersOf("1", "2", "3")...)
	require.Len(t, acked, 3)
}

func TestBatch_EachMessageIsInItsOwnTrace(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	b := setup(t, func(config *consumer.Config) { config.Tracer = tracer })
	ctx, outer := tracer.Start(t.Context(), "receive")
	batch := consumer.NewBatch(ctx, nil, ordersOf("1", "2"))
	_, err := b.Middleware(bill)(batch)
	require.NoError(t, err)
	outer.End()
	traces := make(map[string]int)
	for _, one := range kept.Ended() {
		traces[one.SpanContext().TraceID().String()]++
	}
	require.Len(t, kept.Ended(), len(kept.Started()), "all have ended")
	require.Len(t, traces, 3)
	for _, id := range []int{1, 4, 4} {
		found := false
		for trace, spans := range traces {
			if spans == id {
				delete(traces, trace)
				found = true
				break
			}
		}
		require.True(t, found, "a message has a span of its own, and those of its claim, its handler and its COMMIT")
	}
}

func TestBatch_LeasedHandlersAreNeverGivenOne(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	paying, err := consumer.NewLeased(b.memory, consumer.LeasedConfig{Config: consumer.Config{Name: "paying", Key: consumer.MessageUUID()}, Recovery: consumer.Manual()})
	require.NoError(t, err)
	msg := order("1")
	consumer.WithStamp(msg, time.Now(), "kafka")
	_, err = paying.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(msg)
	require.NoError(t, err)
	require.Zero(t, consumer.FeedbackFor(msg).Room())
}

func TestBatch_ProcessorsOfCQRSAreNeverGivenOne(t *testing.T) {
	t.Parallel()
	b := setup(t, passesThrough)
	type placed struct{}
	event := cqrs.NewEventHandler("billing", func(context.Context, *placed) error { return nil })
	for name, handle := range map[string]func(msg *message.Message) error{
		"event": func(msg *message.Message) error {
			return b.HandleEvent(cqrs.EventProcessorOnHandleParams{Handler: event, Event: &placed{}, Message: msg})
		},
		"event of a group": func(msg *message.Message) error {
			return b.HandleGroupEvent(cqrs.EventGroupProcessorOnHandleParams{Handler: cqrs.NewGroupEventHandler(func(context.Context, *placed) error { return nil }), Event: &placed{}, Message: msg})
		},
		"command": func(msg *message.Message) error {
			return b.HandleCommand(cqrs.CommandProcessorOnHandleParams{Handler: cqrs.NewCommandHandler("billing", func(context.Context, *placed) error { return nil }), Command: &placed{}, CommandName: "place", Message: msg})
		},
	} {
		msg := order(name)
		consumer.WithStamp(msg, time.Now(), "kafka")
		require.NoError(t, handle(msg))
		require.Zero(t, consumer.FeedbackFor(msg).Room(), "the processor would look for the name of an %s in it", name)
	}
}

func TestBatch_ThatIsPassedAgainHasItsMessagesAsTheyCame(t *testing.T) {
	t.Parallel()
	b := setup(t, passesThrough)
	var seen []string
	handle := b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		seen = append(seen, msg.Metadata.Get("order_id"))
		msg.Metadata.Set("order_id", "changed")
		if len(seen) == 2 {
			return nil, errors.New("not yet")
		}
		return nil, nil
	})
	acked, _ := b.together(middleware.Duplicator(handle), ordersOf("1", "2")...)
	require.Len(t, acked, 2)
	require.Equal(t, []string{"1", "2", "1", "2"}, seen)
}

func TestBatch_ACopyOfOneIsNoMessage(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) { config.Key = consumer.MessageUUID() })
	messages := ordersOf("1", "2")
	batch := consumer.NewBatch(t.Context(), nil, messages)
	copied := batch.Copy()
	copied.SetContext(batch.Context())
	runs := 0
	_, err := b.Middleware(func(*message.Message) ([]*message.Message, error) { runs++; return nil, nil })(copied)
	require.ErrorContains(t, err, "copy of a message that stands for several")
	require.Zero(t, runs)
	acked, _ := b.together(b.Middleware(bill), messages...)
	require.Equal(t, []string{"1", "2"}, acked, "their claims are free")
}

func TestWithNext_ATransactionWaitsForAMomentOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), BusyHold: -1, NackDelay: -1})
		require.NoError(t, err)
		handle := billing.Middleware(bill)
		one, next := order("1"), order("2")
		consumer.WithNext(one, func() *message.Message { return next })
		_, err = handle(one)
		require.NoError(t, err)
		_, err = handle(order("2"))
		require.ErrorIs(t, err, consumer.ErrBusy)
		time.Sleep(time.Second) // and nobody gives it back
		_, err = handle(order("2"))
		require.NoError(t, err)
		_, err = handle(next)
		require.NoError(t, err, "a duplicate")
	})
}

func TestWithNext_RestsLongOnlyWhileMessagesKeepComingLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		billing, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
		require.NoError(t, err)
		handle, orders := billing.Middleware(bill), 0
		// claimedAhead delivers messages with a pause after each, and counts those for which a transaction was opened.
		claimedAhead := func(messages int, pause time.Duration) (count int) {
			next := order(fmt.Sprint(orders))
			for range messages {
				one := next
				orders++
				next = order(fmt.Sprint(orders))
				consumer.WithNext(one, func() *message.Message { count++; return next })
				_, err := handle(one)
				require.NoError(t, err)
				time.Sleep(pause)
			}
			_, err := handle(next)
			require.NoError(t, err)
			orders++
			return count
		}
		const quick, throttled = 10 * time.Millisecond, 60 * time.Millisecond
		require.Equal(t, 1, claimedAhead(1, throttled))
		require.Equal(t, 96, claimedAhead(100, quick), "one late message costs 50 ms")
		require.Equal(t, 9, claimedAhead(1000, throttled), "a throttle costs one transaction in ten seconds, in the end")
		time.Sleep(time.Minute)
		require.Equal(t, 1, claimedAhead(1, throttled))
		require.Equal(t, 96, claimedAhead(100, quick), "the throttle is forgotten")
	})
}

func TestBatch_ALostAnswerToItsCommitIsFoundOut(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.faulty.commits = []error{store.ErrUnknownOutcome}
	runs := 0
	acked, _ := b.together(b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		runs++
		return bill(msg)
	}), ordersOf("1", "2")...)
	require.Equal(t, []string{"1", "2"}, acked)
	require.Equal(t, 2, runs)
	for _, event := range b.events {
		require.Equal(t, consumer.EventDuplicate, event.Kind)
		require.Equal(t, consumer.FaultUnknownCommit, event.Fault)
	}
}
