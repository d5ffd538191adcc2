package subscription_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// post hands messages to a handler as a router does, and remembers what became of each.
type post struct {
	t       *testing.T
	memory  *memory.Store
	billing *consumer.Consumer
	batch   int
	begun   atomic.Int32 // units of work that took a trip of their own
	events  []consumer.Event

	mu      sync.Mutex // guards the rest
	settled []string   // what became of each, in their order
}

func newPost(t *testing.T, changes ...func(*consumer.Config)) *post {
	t.Helper()
	p := &post{t: t, memory: memory.New(), batch: 100}
	config := consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), NackDelay: -1, Logger: slog.New(slog.DiscardHandler), OnEvent: func(_ context.Context, event consumer.Event) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.events = append(p.events, event)
	}}
	for _, change := range changes {
		change(&config)
	}
	var err error
	config.OuterCodePassesThrough = true // the tests call the handler without a router
	p.billing, err = consumer.New(counting{p.memory, &p.begun}, config)
	require.NoError(t, err)
	return p
}

type counting struct {
	*memory.Store
	begun *atomic.Int32
}

func (c counting) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	c.begun.Add(1)
	return c.Store.Begin(ctx, claim)
}

// order is what the broker has sent.
type order struct {
	id string
}

func orders(ids ...string) (all []*order) {
	for _, id := range ids {
		all = append(all, &order{id: id})
	}
	return all
}

func numbered(count int) []*order {
	var ids []string
	for i := range count {
		ids = append(ids, fmt.Sprint(i))
	}
	return orders(ids...)
}

// handover delivers again what was nacked, and remembers what was acked.
func (p *post) handover(output *subscription.Output) *subscription.Handover[*order] {
	var handover *subscription.Handover[*order]
	handover = &subscription.Handover[*order]{
		Output: output, Log: subscription.NewLog(watermill.NopLogger{}, nil), Batch: p.batch,
		Message: func(ctx context.Context, one *order) *message.Message {
			msg := message.NewMessage(one.id, []byte(one.id))
			msg.Metadata.Set("order_id", one.id)
			if one.id == "" {
				delete(msg.Metadata, "order_id")
			}
			msg.SetContext(ctx)
			return msg
		},
		Settle: func(one *order, became subscription.Outcome, _ time.Duration) bool {
			p.mu.Lock()
			if became == subscription.Acked {
				p.settled = append(p.settled, one.id)
			}
			p.mu.Unlock()
			if became == subscription.Nacked {
				handover.Deliver(p.t.Context(), p.t.Context(), p.t.Context(), []*order{one})
			}
			return true
		},
	}
	return handover
}

// deliver has all of them handled, after one that shows how many the handler takes.
func (p *post) deliver(handler message.HandlerFunc, all []*order) {
	p.t.Helper()
	subscriptions := subscription.NewSet(time.Minute)
	messages, err := subscriptions.Start(p.t.Context(), func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		handover := p.handover(output)
		return func(ctx, stopping, patience context.Context) {
			handover.Deliver(ctx, stopping, patience, orders("first"))
			handover.Deliver(ctx, stopping, patience, all)
		}, nil
	})
	require.NoError(p.t, err)
	p.handle(messages, handler)
	require.NoError(p.t, subscriptions.Close())
}

// handle does what a router does, one message at a time, as from a partition.
func (p *post) handle(messages <-chan *message.Message, handler message.HandlerFunc) {
	for msg := range messages {
		func() {
			if _, err := handler(msg); err != nil {
				msg.Nack()
				return
			}
			msg.Ack()
		}()
	}
}

// effects are the ids that a handler has noted, in their order.
func note(msg *message.Message) error {
	tx, err := memory.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	return tx.Append("effects", msg.UUID+" ")
}

func (p *post) noted() string {
	value, _ := p.memory.Value("effects")
	return value
}

func (p *post) count(kind consumer.EventKind) (count int) {
	for _, one := range p.events {
		if one.Kind == kind {
			count++
		}
	}
	return count
}

func TestHandover_MessagesShareATransaction(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	var seen []string
	p.deliver(p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		seen = append(seen, p.noted())
		return nil, note(msg)
	}), numbered(100))
	require.Len(t, seen, 101)
	require.Equal(t, "first ", seen[100], "99 were handled before, and nothing is committed")
	require.Equal(t, 101, p.count(consumer.EventClaimed))
	require.Len(t, p.settled, 101)
	require.True(t, slices.IsSortedFunc(p.settled[1:], func(a, b string) int { return len(a) - len(b) }), "in their order")
}

func TestHandover_OneThatFailsCostsItsNeighboursNothing(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]error{"": errors.New("poison"), " for good": dedup.Permanent(errors.New("poison"))} {
		t.Run("one that fails"+name, func(t *testing.T) {
			t.Parallel()
			p := newPost(t, func(config *consumer.Config) { config.MaxAttempts = 3 })
			runs := make(map[string]int)
			p.deliver(p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				runs[msg.UUID]++
				if err := note(msg); err != nil || msg.UUID != "37" {
					return nil, err
				}
				return nil, fault
			}), numbered(100))
			require.Len(t, p.settled, 101)
			require.Equal(t, 100, p.count(consumer.EventClaimed))
			require.Equal(t, 1, p.count(consumer.EventDead))
			letters, err := p.memory.Letters(t.Context(), "billing", 10)
			require.NoError(t, err)
			require.Len(t, letters, 1)
			require.Equal(t, "37", letters[0].MessageID)
			require.Equal(t, 2, runs["36"], "who came before it runs again")
			require.Equal(t, 1, runs["38"])
		})
	}
}

func TestHandover_OneThatPanicsComesAlone(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	panics := 0
	handle := p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if msg.UUID == "37" && panics < 2 {
			panics++
			panic("poison")
		}
		return nil, note(msg)
	})
	p.deliver(func(msg *message.Message) (_ []*message.Message, err error) {
		defer func() {
			if recover() != nil { // as the router does
				require.Equal(t, "37", msg.UUID)
				err = errors.New("panic")
			}
		}()
		return handle(msg)
	}, numbered(100))
	require.Equal(t, 2, panics)
	require.Equal(t, 101, p.count(consumer.EventClaimed))
	require.Equal(t, 1, p.count(consumer.EventFailed))
}

func TestHandover_EachIntentOnceInABatch(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	p.deliver(p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, note(msg)
	}), orders("a", "b", "a", "", "c", "b", "first"))
	require.Equal(t, "first a b c ", p.noted())
	require.Equal(t, []string{"first", "a", "b", "a", "", "c", "b", "first"}, p.settled)
	require.Equal(t, 3, p.count(consumer.EventDuplicate))
	require.Equal(t, 1, p.count(consumer.EventDead), "the one without a key")
}

func TestHandover_AllAtOnce(t *testing.T) {
	t.Parallel()
	p := newPost(t, func(config *consumer.Config) { config.MaxAttempts = 1 })
	var sizes []int
	all := p.billing.HandleAll(func(ctx context.Context, messages []*message.Message) error {
		sizes = append(sizes, len(messages))
		tx, err := memory.TxFrom(ctx)
		if err != nil {
			return err
		}
		for _, msg := range messages {
			if msg.UUID == "37" {
				return errors.New("poison")
			}
			if err := tx.Append("effects", msg.UUID+" "); err != nil {
				return err
			}
		}
		return nil
	})
	p.deliver(func(msg *message.Message) ([]*message.Message, error) { return nil, all(msg) }, numbered(100))
	require.Equal(t, 100, sizes[1])
	require.Equal(t, 100, p.count(consumer.EventClaimed))
	require.Equal(t, 1, p.count(consumer.EventDead))
	require.Len(t, p.settled, 101)
}

func TestHandover_OneByOneWhereTheHandlerTakesNoMore(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	for name, handler := range map[string]message.HandlerFunc{
		"without a consumer": func(msg *message.Message) ([]*message.Message, error) {
			if len(msg.Payload) == 0 {
				return nil, errors.New("a batch")
			}
			return nil, nil
		},
		"in observe mode": newPost(t, func(config *consumer.Config) { config.Mode = dedup.Observe }).billing.Middleware(
			func(msg *message.Message) ([]*message.Message, error) { return nil, note(msg) }),
	} {
		t.Run(name, func(t *testing.T) {
			p.settled = nil
			p.deliver(handler, numbered(10))
			require.Len(t, p.settled, 11)
		})
	}
}

func TestHandover_AMessageIsSettledBeforeItsContextEnds(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	var last context.Context
	subscriptions := subscription.NewSet(time.Minute)
	messages, err := subscriptions.Start(t.Context(), func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		handover := p.handover(output)
		read := handover.Message
		handover.Message = func(ctx context.Context, one *order) *message.Message {
			last = ctx
			return read(ctx, one)
		}
		handover.Settle = func(_ *order, became subscription.Outcome, _ time.Duration) bool {
			return became == subscription.Acked && last.Err() == nil
		}
		return func(ctx, stopping, patience context.Context) {
			handover.Deliver(ctx, stopping, patience, orders("alone"))
			handover.Deliver(ctx, stopping, patience, numbered(10))
		}, nil
	})
	require.NoError(t, err)
	p.handle(messages, p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, note(msg) }))
	require.Equal(t, "alone 0 1 2 3 4 5 6 7 8 9 ", p.noted())
	require.Error(t, last.Err())
}

func TestHandover_BehindAnAbandonedBatchNobodyHasSeenAnything(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	became := make(map[subscription.Outcome]int)
	subscriptions := subscription.NewSet(time.Millisecond)
	messages, err := subscriptions.Start(t.Context(), func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		handover := p.handover(output)
		handover.Batch = 4
		handover.Settle = func(_ *order, outcome subscription.Outcome, _ time.Duration) bool {
			became[outcome]++
			return true
		}
		return func(ctx, stopping, patience context.Context) {
			handover.Deliver(ctx, stopping, patience, orders("alone"))
			handover.Deliver(ctx, stopping, patience, numbered(10))
		}, nil
	})
	require.NoError(t, err)
	alone := <-messages
	_, err = p.billing.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(alone)
	require.NoError(t, err)
	alone.Ack()
	<-messages // and nothing more is heard of it
	require.Error(t, subscriptions.Close())
	require.Equal(t, map[subscription.Outcome]int{subscription.Acked: 1, subscription.Abandoned: 4, subscription.Unseen: 6}, became)
}

func TestHandover_TheNextMessageBeginsWithTheCommitOfTheOneBefore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t, func(config *consumer.Config) { config.MaxAttempts = 1 })
		p.batch = 1
		p.deliver(p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			if msg.UUID == "37" {
				return nil, errors.New("poison")
			}
			return nil, note(msg)
		}), numbered(100))
		require.Equal(t, 100, p.count(consumer.EventClaimed))
		require.Equal(t, 1, p.count(consumer.EventDead))
		require.Len(t, p.settled, 101)
		require.EqualValues(t, 3, p.begun.Load(), "the first alone, the first of 100, and the one after the poison")
	})
}

func TestHandover_NothingIsBegunForMessagesThatAreHeldUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t)
		p.batch = 1
		handle := p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, note(msg) })
		p.deliver(func(msg *message.Message) ([]*message.Message, error) {
			time.Sleep(100 * time.Millisecond) // a throttle
			return handle(msg)
		}, numbered(50))
		require.EqualValues(t, 51, p.begun.Load(), "one was begun in vain, and has shown it")
	})
}

func TestHandover_WhatWasBegunForAMessageThatGoesAnotherWayIsGivenBack(t *testing.T) {
	t.Parallel()
	p := newPost(t)
	p.batch = 1
	handle := p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, note(msg) })
	p.deliver(func(msg *message.Message) ([]*message.Message, error) {
		if msg.UUID == "1" { // a filter
			return nil, nil
		}
		return handle(msg)
	}, numbered(3))
	require.Equal(t, "first 0 2 ", p.noted())
	p.deliver(handle, orders("1"))
	require.Equal(t, "first 0 2 1 ", p.noted(), "its claim is free")
}

func TestHandover_NothingIsBegunBehindAHandlerThatTakesLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t)
		p.batch = 1
		p.deliver(p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			time.Sleep(time.Second)
			return nil, note(msg)
		}), numbered(10))
		require.EqualValues(t, 11, p.begun.Load(), "others may want the connection")
	})
}

func TestHandover_AKeyThatPanicsConcernsItsMessageAlone(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 100} {
		t.Run(fmt.Sprint(batch), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // no claim is begun ahead of a handler that seems slow
				panics := 0
				p := newPost(t, func(config *consumer.Config) {
					config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
						if msg.UUID == "37" && panics < 3 {
							panics++
							panic("poison")
						}
						return dedup.Key{Scope: dedup.Global, ID: msg.UUID}, nil
					})
				})
				p.batch = batch
				handle := p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, note(msg) })
				var blamed []string
				p.deliver(func(msg *message.Message) (_ []*message.Message, err error) {
					defer func() {
						if recover() != nil { // as the router does
							blamed = append(blamed, msg.UUID)
							err = errors.New("panic")
						}
					}()
					return handle(msg)
				}, numbered(100))
				require.Equal(t, []string{"37", "37"}, blamed)
				require.Equal(t, 101, p.count(consumer.EventClaimed))
			})
		})
	}
}

func TestHandover_WhatAHandlerAcksIsNotTakenForDone(t *testing.T) {
	t.Parallel()
	t.Run("one by one", func(t *testing.T) {
		t.Parallel()
		p := newPost(t)
		p.deliver(p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			if msg.UUID == "0" {
				msg.Ack()
			}
			return nil, note(msg)
		}), numbered(10))
		require.Equal(t, "first 1 2 3 4 5 6 7 8 9 ", p.noted())
		require.Equal(t, 1, p.count(consumer.EventDead), "no broker brings it back, so it is kept")
	})
	t.Run("all at once", func(t *testing.T) {
		t.Parallel()
		p := newPost(t)
		all := p.billing.HandleAll(func(_ context.Context, messages []*message.Message) error {
			if len(messages) > 1 {
				for _, msg := range messages {
					msg.Ack()
				}
				return errors.New("not now")
			}
			return note(messages[0])
		})
		p.deliver(func(msg *message.Message) ([]*message.Message, error) { return nil, all(msg) }, numbered(10))
		require.Equal(t, "first 0 1 2 3 4 5 6 7 8 9 ", p.noted())
	})
}

// A function that chooses a handler by the metadata knows nothing of batches.
func TestHandover_OneByOneWhereABatchDoesNotReachItsConsumer(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{"it is refused": errors.New("no handler for this"), "it is dropped": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPost(t)
			handle := p.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, note(msg) })
			unknown, nacked := 0, 0
			subscriptions := subscription.NewSet(time.Minute)
			messages, err := subscriptions.Start(t.Context(), func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
				handover := p.handover(output)
				settle := handover.Settle
				handover.Settle = func(one *order, became subscription.Outcome, away time.Duration) bool {
					if became == subscription.Nacked {
						nacked++
					}
					return settle(one, became, away)
				}
				return func(ctx, stopping, patience context.Context) {
					for _, id := range []string{"a", "b", "c", "d"} {
						handover.Deliver(ctx, stopping, patience, orders(id, id+"1", id+"2", id+"3", id+"4"))
					}
				}, nil
			})
			require.NoError(t, err)
			p.handle(messages, func(msg *message.Message) ([]*message.Message, error) {
				if msg.Metadata.Get("order_id") == "" {
					unknown++
					return nil, refusal
				}
				return handle(msg)
			})
			require.Equal(t, "a a1 a2 a3 a4 b b1 b2 b3 b4 c c1 c2 c3 c4 d d1 d2 d3 d4 ", p.noted())
			require.Equal(t, 1, unknown)
			require.Zero(t, nacked, "nobody has to wait for it")
		})
	}
}

// rivalled has batches that lose against another transaction while it is set.
type rivalled struct {
	counting
	rival   *atomic.Bool
	batches *atomic.Int32
}

func (r rivalled) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	if r.batches.Add(1); r.rival.Load() {
		return nil, nil, store.ErrConflict
	}
	return r.counting.BeginBatch(ctx, claims)
}

func TestHandover_AfterABatchHasGivenWayMessagesAreClaimedAheadUntilItIsTriedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t)
		st := rivalled{counting{p.memory, &p.begun}, new(atomic.Bool), new(atomic.Int32)}
		st.rival.Store(true)
		billing, err := consumer.New(st, consumer.Config{
			Name: "billing", Key: consumer.Metadata("order_id"), OuterCodePassesThrough: true, MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		var tried, begun int32
		p.deliver(billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			if time.Sleep(10 * time.Millisecond); msg.UUID == "500" {
				st.rival.Store(false)
				tried, begun = st.batches.Load(), p.begun.Load()
			}
			return nil, note(msg)
		}), numbered(1200))
		require.Len(t, strings.Fields(p.noted()), 1201)
		require.EqualValues(t, 4, tried, "in 5 s, with rests of 0.1, 0.4, 1.6 and 6.4 s")
		require.LessOrEqual(t, begun, 1+2*tried, "only the first message of a rest takes a trip of its own")
		require.Greater(t, st.batches.Load(), tried+10)
	})
}
