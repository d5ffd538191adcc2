package consumer_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

type (
	placed struct {
		OrderID string `json:"order_id"`
		Cents   int    `json:"cents"`
	}
	paid placed
)

var byStruct = cqrs.JSONMarshaler{GenerateName: cqrs.StructName}

// hooks is a transactional or a leased consumer.
type hooks interface {
	Middleware(message.HandlerFunc) message.HandlerFunc
	HandleEvent(cqrs.EventProcessorOnHandleParams) error
	HandleGroupEvent(cqrs.EventGroupProcessorOnHandleParams) error
	HandleCommand(cqrs.CommandProcessorOnHandleParams) error
}

// typedShop runs processors of package cqrs on Postgres, and hands them one message at a time.
type typedShop struct {
	*shop
	leased      bool
	fingerprint consumer.FingerprintFunc

	guard sync.Mutex
	log   bytes.Buffer
	ran   []string
	// blind sets NoFingerprint, and beside is the setting Beside.
	blind   bool
	beside  []string
	inboxes map[string]chan *message.Message // by the name of the router's handler
}

// eachConsumer runs a test with both kinds of consumer, with and without a fingerprint.
func eachConsumer(t *testing.T, test func(t *testing.T, s *typedShop)) {
	t.Parallel()
	cents, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	require.NoError(t, err)
	for _, leased := range []bool{false, true} {
		for _, fingerprint := range []consumer.FingerprintFunc{nil, cents} {
			t.Run(fmt.Sprintf("leased=%t,fingerprint=%t", leased, fingerprint != nil), func(t *testing.T) {
				t.Parallel()
				test(t, &typedShop{shop: openShop(t), leased: leased, fingerprint: fingerprint})
			})
		}
	}
}

func (s *typedShop) Write(line []byte) (int, error) {
	s.guard.Lock()
	defer s.guard.Unlock()
	return s.log.Write(line)
}

func (s *typedShop) logged() string {
	s.guard.Lock()
	defer s.guard.Unlock()
	return s.log.String()
}

// noteIn is note for a handler that uses its transaction, if it has one.
func (s *typedShop) noteIn(ctx context.Context, what string) error {
	if _, err := postgres.TxFrom(ctx); err != nil && !s.leased {
		return err
	}
	return s.note(what)
}

func (s *typedShop) note(what string) error {
	s.guard.Lock()
	defer s.guard.Unlock()
	s.ran = append(s.ran, what)
	return nil
}

func (s *typedShop) hasRun(what ...string) {
	s.t.Helper()
	s.guard.Lock()
	defer s.guard.Unlock()
	require.Equal(s.t, what, s.ran)
}

func (s *typedShop) onPlaced(ctx context.Context, e *placed) error {
	return s.noteIn(ctx, "placed "+e.OrderID)
}
func (s *typedShop) onPaid(ctx context.Context, e *paid) error {
	return s.noteIn(ctx, "paid "+e.OrderID)
}

// process returns the consumer of a process that has just started.
func (s *typedShop) process(name string) hooks {
	config := consumer.Config{
		Name: name, Key: consumer.JSONFields("order_id"), Fingerprint: s.fingerprint, NoFingerprint: s.blind && s.fingerprint == nil, Beside: s.beside,
		NackDelay: -1, BusyHold: -1, Logger: slog.New(slog.NewTextHandler(s, nil)),
	}
	if s.leased {
		made, err := consumer.NewLeased(s.store(), consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
		require.NoError(s.t, err)
		return made
	}
	made, err := consumer.New(s.store(), config)
	require.NoError(s.t, err)
	return made
}

// inbox is a subscriber that delivers what the test sends.
type inbox chan *message.Message

func (i inbox) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	context.AfterFunc(ctx, func() { close(i) })
	return i, nil
}
func (inbox) Close() error { return nil }

func (s *typedShop) inbox(handler string) (message.Subscriber, error) {
	if s.inboxes == nil {
		s.inboxes = make(map[string]chan *message.Message)
	}
	s.inboxes[handler] = make(chan *message.Message)
	return inbox(s.inboxes[handler]), nil
}

func (s *typedShop) marshal(value any) *message.Message {
	msg, err := byStruct.Marshal(value)
	require.NoError(s.t, err)
	return msg
}

// deliver reports whether the message was acked.
func (s *typedShop) deliver(handler string, msg *message.Message) bool {
	s.inboxes[handler] <- msg
	select {
	case <-msg.Acked():
		return true
	case <-msg.Nacked():
		return false
	}
}

func (s *typedShop) acks(handler string, values ...any) {
	s.t.Helper()
	for _, value := range values {
		if !s.deliver(handler, s.marshal(value)) {
			_, texts := s.told(func(err error) bool { return err != nil })
			require.Fail(s.t, "nacked", "%T: %s", value, texts)
		}
	}
}

func (s *typedShop) events(router *message.Router, hook cqrs.EventProcessorOnHandleFn, handlers ...cqrs.EventHandler) {
	processor, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor: func(params cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return s.inbox(params.HandlerName)
		},
		OnHandle: hook, Marshaler: byStruct, AckOnUnknownEvent: true,
	})
	require.NoError(s.t, err)
	require.NoError(s.t, processor.AddHandlers(handlers...))
}

func (s *typedShop) commands(router *message.Router, hook cqrs.CommandProcessorOnHandleFn, handlers ...cqrs.CommandHandler) {
	processor, err := cqrs.NewCommandProcessorWithConfig(router, cqrs.CommandProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.CommandProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor: func(params cqrs.CommandProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return s.inbox(params.HandlerName)
		},
		OnHandle: hook, Marshaler: byStruct,
	})
	require.NoError(s.t, err)
	require.NoError(s.t, processor.AddHandlers(handlers...))
}

func (s *typedShop) group(router *message.Router, hook cqrs.EventGroupProcessorOnHandleFn, handlers ...cqrs.GroupEventHandler) {
	processor, err := cqrs.NewEventGroupProcessorWithConfig(router, cqrs.EventGroupProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
		SubscriberConstructor: func(cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return s.inbox("h")
		},
		OnHandle: hook, Marshaler: byStruct, AckOnUnknownEvent: true,
	})
	require.NoError(s.t, err)
	require.NoError(s.t, processor.AddHandlersGroup("h", handlers...))
}

// readModel starts a process with a group that handles both events.
func (s *typedShop) readModel() (stop func()) {
	return s.run(func(router *message.Router) {
		s.group(router, s.process("shop").HandleGroupEvent, cqrs.NewGroupEventHandler(s.onPlaced), cqrs.NewGroupEventHandler(s.onPaid))
	})
}

// keptOtherType checks that the only dead letter is an event paid, and that it says what to do.
func (s *typedShop) keptOtherType() {
	s.t.Helper()
	letters := s.letters()
	require.Len(s.t, letters, 1)
	require.Equal(s.t, dedup.ClassKeyReused, letters[0].Class)
	require.Equal(s.t, "paid", letters[0].Metadata["name"])
}

func TestCQRS_MiddlewareAroundAProcessorLosesNothingAndNamesTheHooks(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		s.beside = []string{"events", "commands", "group"}
		for name, add := range map[string]func(*message.Router){
			"events":   func(router *message.Router) { s.events(router, nil, cqrs.NewEventHandler("h", s.onPaid)) },
			"commands": func(router *message.Router) { s.commands(router, nil, cqrs.NewCommandHandler("h", s.onPaid)) },
			"group":    func(router *message.Router) { s.group(router, nil, cqrs.NewGroupEventHandler(s.onPaid)) },
		} {
			start := func() (stop func()) {
				return s.run(func(router *message.Router) {
					router.AddMiddleware(s.process(name).Middleware)
					add(router)
				})
			}
			stop := start()
			s.acks("h", placed{"o1", 100}) // which the processor ignores
			stop()
			s.ran = nil
			s.log.Reset()
			stop = start()
			s.acks("h", paid{"o1", 100}, paid{"o2", 100}, paid{"o2", 100})
			stop()

			s.hasRun("paid o2")
			letters, err := s.store().Letters(t.Context(), name, 10)
			require.NoError(t, err)
			require.Len(t, letters, 1, name)
			require.Equal(t, "paid", letters[0].Metadata["name"])
			require.Contains(t, letters[0].Reason, "set OnHandle to HandleEvent")
		}
	})
}

func TestCQRS_APlainHandlerTakesTheMessagesOfABus(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		for _, name := range []string{"h", "renamed"} {
			stop := s.run(func(router *message.Router) {
				from, _ := s.inbox(name)
				router.AddConsumerHandler(name, "orders", from, func(msg *message.Message) error {
					return s.noteIn(msg.Context(), byStruct.NameFromMessage(msg))
				}).AddMiddleware(s.process("shop").Middleware)
			})
			s.acks(name, placed{"o1", 100}, placed{"o1", 100}, paid{"o2", 100})
			nameless := s.marshal(placed{"o1", 100})
			delete(nameless.Metadata, "name")
			require.True(t, s.deliver(name, nameless))
			stop()
		}
		s.hasRun("placed", "paid")
		require.Empty(t, s.letters())
		if s.leased && s.fingerprint == nil { // the handler's name stands in for the fingerprint
			require.Contains(t, s.logged(), "another handler has handled")
		} else {
			require.Empty(t, s.logged())
		}
	})
}

func TestCQRS_ABatchTellsTypesApart(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	messages := ordersOf("1", "1", "1")
	for i, name := range []string{"placed", "placed", "paid"} {
		messages[i].Metadata.Set("name", name)
	}
	acked, batch := b.together(b.Middleware(bill), messages...)
	require.Len(t, acked, 2)
	require.Same(t, messages[2], consumer.FeedbackFor(batch).ComesAlone())
}

func TestCQRS_TwoTypesWithOneKeyBothRunInAGroup(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		for range 2 {
			stop := s.readModel()
			s.acks("h", placed{"o1", 100}, paid{"o1", 100}, paid{"o2", 1}, placed{"o2", 2}, paid{"o1", 100}, placed{"o1", 100})
			stop()
		}
		s.hasRun("placed o1", "paid o1", "paid o2", "placed o2")
		require.Empty(t, s.logged())
		if s.fingerprint != nil {
			defer s.readModel()()
			s.acks("h", placed{"o1", 999}, paid{"o1", 999})
			require.Len(t, s.letters(), 2, "the fingerprint counts for each type")
		}
	})
}

func TestCQRS_AGroupSaysThatATypeMayHaveBeenRenamed(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		stop := s.readModel()
		s.acks("h", placed{"o1", 100})
		stop()
		defer s.readModel()()
		s.acks("h", paid{"o1", 100})
		require.Equal(t, !s.leased, strings.Contains(s.logged(), "handled under a type that this process has not met"), "a leased one keeps no record of the bare key")
	})
}

func TestCQRS_MiddlewareKeepsANamelessDuplicateThatMayBeOfAnotherType(t *testing.T) {
	t.Parallel()
	for _, leased := range []bool{false, true} {
		s := &typedShop{shop: openShop(t), leased: leased}
		stop := s.run(func(router *message.Router) {
			router.AddMiddleware(s.process("shop").Middleware)
			s.events(router, nil, cqrs.NewEventHandler("h", s.onPaid))
		})
		s.acks("h", paid{"o1", 100})
		for _, value := range []any{placed{"o2", 100}, paid{"o2", 100}} {
			msg := s.marshal(value)
			delete(msg.Metadata, "name")
			require.True(t, s.deliver("h", msg))
		}
		stop()
		letters, err := s.store().Letters(t.Context(), "shop", 2)
		require.NoError(t, err)
		require.Len(t, letters, 1)
		require.Contains(t, letters[0].Reason, "set OnHandle instead of adding Middleware")
	}
}

func TestCQRS_TheLaterTypeStaysADuplicateWhenTheFirstIsSwept(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		defer s.readModel()()
		s.acks("h", placed{"o1", 100}, paid{"o1", 100})
		key, err := consumer.JSONFields("order_id").Key(s.marshal(placed{"o1", 100}))
		require.NoError(t, err)
		first, err := dedup.NewClaimID("shop", key)
		require.NoError(t, err)
		table := map[bool]string{false: "inbox", true: "idempotency_store"}[s.leased]
		swept, err := s.Pool.Exec(t.Context(), `DELETE FROM "`+s.Schema+`".`+table+` WHERE claim_id = $1`, first.String())
		require.NoError(t, err)
		require.Equal(t, !s.leased, swept.RowsAffected() == 1, "a transactional consumer takes the claim of the bare key too")
		s.acks("h", paid{"o1", 100})
		s.hasRun("placed o1", "paid o1")
		require.Empty(t, s.letters())
	})
}

// The second database stands for the first after a restore, or after its claims were swept.
func TestCQRS_WhatAGroupDerivesDoesNotDependOnTheOrderOfTypes(t *testing.T) {
	t.Parallel()
	for _, leased := range []bool{false, true} {
		derived := func(events ...any) (ids []string) {
			s := &typedShop{shop: openShop(t), leased: leased}
			s.exec(`UPDATE outbox_origin SET id = md5('the same database')::uuid`)
			send := func(ctx context.Context, topic string) error {
				write := func(ctx context.Context) error { return s.store().Append(ctx, store.Message{Topic: topic}) }
				if leased {
					return consumer.Settle(ctx, write)
				}
				return write(ctx)
			}
			defer s.run(func(router *message.Router) {
				s.group(router, s.process("shop").HandleGroupEvent,
					cqrs.NewGroupEventHandler(func(ctx context.Context, _ *placed) error { return send(ctx, "placed") }),
					cqrs.NewGroupEventHandler(func(ctx context.Context, _ *paid) error { return send(ctx, "paid") }))
			})()
			s.acks("h", events...)
			require.NoError(t, s.Pool.QueryRow(t.Context(), `SELECT array_agg(message_id ORDER BY topic) FROM "`+s.Schema+`".outbox`).Scan(&ids))
			return ids
		}
		ids := derived(placed{"o1", 100}, paid{"o1", 100})
		require.Len(t, slices.Compact(slices.Clone(ids)), 2)
		require.Equal(t, ids, derived(paid{"o1", 100}, placed{"o1", 100}), "leased: %t", leased)
	}
}

func TestCQRS_TypesOfAGroupFailAndAreRedrivenApart(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		stop := s.run(func(router *message.Router) {
			s.group(router, s.process("shop").HandleGroupEvent,
				cqrs.NewGroupEventHandler(func(context.Context, *placed) error { return dedup.Permanent(errors.New("no")) }),
				cqrs.NewGroupEventHandler(s.onPaid))
		})
		s.acks("h", placed{"o1", 100}, paid{"o1", 100}, paid{"o2", 100}, placed{"o2", 100})
		stop()
		letters := s.letters()
		require.Len(t, letters, 2)
		slices.SortFunc(letters, func(a, b store.StoredLetter) int { return bytes.Compare(a.Payload, b.Payload) })
		defer s.readModel()()
		for _, letter := range letters {
			_, err := s.store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "ann", Why: "mended"}})
			require.NoError(t, err)
			again := message.NewMessage(letter.MessageID, letter.Payload)
			again.Metadata = message.Metadata{"name": "placed", store.HeaderRedriven: letter.ClaimID.String()}
			require.True(t, s.deliver("h", again))
		}
		s.acks("h", paid{"o1", 100}, placed{"o1", 100}, placed{"o2", 100}, paid{"o2", 100})
		s.hasRun("paid o1", "paid o2", "placed o1", "placed o2")
		require.Empty(t, s.letters())
	})
}

func TestCQRS_TypesOfAGroupHaveTheirOwnReferencesAtAProvider(t *testing.T) {
	t.Parallel()
	s := &typedShop{shop: openShop(t), leased: true}
	refer := func(ctx context.Context) error {
		reference, err := provider.Reference(ctx)
		return errors.Join(err, s.note(reference))
	}
	stop := s.run(func(router *message.Router) {
		s.group(router, s.process("shop").HandleGroupEvent,
			cqrs.NewGroupEventHandler(func(ctx context.Context, _ *placed) error { return refer(ctx) }),
			cqrs.NewGroupEventHandler(func(ctx context.Context, _ *paid) error { return refer(ctx) }))
	})
	s.acks("h", placed{"o1", 100}, paid{"o1", 100})
	stop()
	require.Len(t, slices.Compact(s.ran), 2)
}

// uncomparable is a handler that == would panic on.
type uncomparable struct{ run func() error }

func (uncomparable) NewEvent() any                       { return &placed{} }
func (u uncomparable) Handle(context.Context, any) error { return u.run() }

func TestCQRS_TheSecondHandlerOfAGroupForOneEventIsRefused(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		bill, ship := uncomparable{func() error { return s.note("bill") }}, cqrs.NewGroupEventHandler(s.onPlaced)
		shared := s.process("shop")
		stop := s.run(func(router *message.Router) {
			s.group(router, func(params cqrs.EventGroupProcessorOnHandleParams) error {
				defer params.Message.SetContext(params.Message.Context()) // as tracing does
				return shared.HandleGroupEvent(params)
			}, bill, ship)
		})
		for range 2 {
			require.False(t, s.deliver("h", s.marshal(placed{"o1", 100})))
		}
		stop()
		times, texts := s.told(refused)
		require.Equal(t, 2, times)
		require.Contains(t, texts, `two handlers of group "h" take the same event`)
		require.Empty(t, s.letters())

		// As it says. The duplicator runs the whole group twice for each message.
		s.beside = []string{"shop"} // each has a store of its own
		billing, shipping := s.process("shop"), s.process("shipping")
		defer s.run(func(router *message.Router) {
			router.AddMiddleware(middleware.Duplicator)
			s.group(router, func(params cqrs.EventGroupProcessorOnHandleParams) error {
				if params.Handler == ship {
					return shipping.HandleGroupEvent(params)
				}
				return billing.HandleGroupEvent(params)
			}, bill, ship)
		})()
		s.acks("h", placed{"o1", 100})
		s.hasRun("bill", "placed o1")
	})
}

func TestCQRS_ACommandOfAnotherTypeIsKeptWhateverTheFingerprint(t *testing.T) {
	eachConsumer(t, func(_ *testing.T, s *typedShop) {
		defer s.run(func(router *message.Router) {
			s.commands(router, s.process("shop").HandleCommand, cqrs.NewCommandHandler("place", s.onPlaced), cqrs.NewCommandHandler("pay", s.onPaid))
		})()
		s.acks("place", placed{"o1", 100}, placed{"o1", 100})
		s.acks("pay", placed{"o1", 100}, paid{"o1", 100})
		s.hasRun("placed o1")
		s.keptOtherType()
	})
}

// After a restart, nothing in the process shows yet that the consumer is on several handlers.
func TestCQRS_EventHandlersThatShareAConsumerLoseNothingSilentlyAfterARestart(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		deliver := func(handler string, event any) {
			defer s.run(func(router *message.Router) {
				s.events(router, s.process("shop").HandleEvent,
					cqrs.NewEventHandler("bill", s.onPlaced), cqrs.NewEventHandler("ship", s.onPlaced), cqrs.NewEventHandler("book", s.onPaid))
			})()
			s.acks(handler, event)
		}
		deliver("bill", placed{"o1", 100})
		deliver("book", paid{"o1", 100})
		s.keptOtherType()
		deliver("ship", placed{"o1", 100})
		require.Contains(t, s.logged(), "duplicate of one that another handler has handled")
		s.hasRun("placed o1")
	})
}

func TestCQRS_ClaimsWithoutATypeStillMatch(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		nameless := s.marshal(placed{"o1", 100}) // leaves the claim that releases left for every message
		delete(nameless.Metadata, "name")
		_, err := s.process("shop").Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(nameless)
		require.NoError(t, err)
		for _, add := range []func(*message.Router, hooks){
			func(router *message.Router, c hooks) {
				s.events(router, c.HandleEvent, cqrs.NewEventHandler("h", s.onPlaced))
			},
			func(router *message.Router, c hooks) {
				s.commands(router, c.HandleCommand, cqrs.NewCommandHandler("h", s.onPlaced))
			},
			func(router *message.Router, c hooks) {
				s.group(router, c.HandleGroupEvent, cqrs.NewGroupEventHandler(s.onPlaced))
			},
			func(router *message.Router, c hooks) {
				router.AddMiddleware(c.Middleware)
				s.events(router, nil, cqrs.NewEventHandler("h", s.onPlaced))
			},
		} {
			stop := s.run(func(router *message.Router) { add(router, s.process("shop")) })
			s.acks("h", placed{"o1", 100})
			stop()
		}
		s.hasRun()
		require.Empty(t, s.letters())
		require.Contains(t, s.logged(), "its claim does not say which type it was for")
		if s.fingerprint != nil {
			defer s.readModel()()
			s.acks("h", placed{"o1", 999})
			require.Len(t, s.letters(), 1)
		}
	})
}

func TestCQRS_WhatIsStoredForATypeNeverChanges(t *testing.T) {
	t.Parallel()
	s := &typedShop{shop: openShop(t), blind: true}
	stop := s.readModel()
	s.acks("h", placed{"o1", 100}, paid{"o1", 100})
	stop()
	commands := func() {
		defer s.run(func(router *message.Router) {
			s.commands(router, s.process("shop").HandleCommand, cqrs.NewCommandHandler("h", s.onPlaced))
		})()
		s.acks("h", placed{"o2", 100})
	}
	commands()
	byName, err := dedup.Schema{Action: "command", Fields: []dedup.Field{{Name: "name"}}}.Fingerprint(map[string]dedup.Value{"name": dedup.String("placed")})
	require.NoError(t, err)
	require.Equal(t, map[string]int{
		"ab4a926b-5fb3-dab2-84a9-c13559ccf28d 01ff74797065646aa317d245d2238a7e9b00000000000000000000000000000000": 1, // placed
		"e7af0bd2-f03c-56e4-97bf-0249b6d4c0e9 01ff74797065646aa317d245d2238a7e9b00000000000000000000000000000000": 1,
		"22384f24-84ae-d415-b294-bd781bf92952 01ff7479706564413b3716234b238a7e9b00000000000000000000000000000000": 1, // paid
		"c860a200-eec6-25d8-9f7d-93d802465c27 " + hex.EncodeToString(byName.Bytes()):                              1,
	}, s.Counts(t, `SELECT claim_id || ' ' || encode(fingerprint, 'hex'), 1 FROM %s`, "inbox"))

	s.fingerprint, err = consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	require.NoError(t, err)
	commands()
	require.Empty(t, s.letters(), "a fingerprint can be added later")
}

func TestCQRS_ATypeIsNotReportedAsAFingerprint(t *testing.T) {
	t.Parallel()
	s := &typedShop{shop: openShop(t), blind: true}
	defer s.readModel()()
	s.acks("h", placed{"o1", 100})
	require.False(t, s.onlyReport(t).Settings.Fingerprint)
}

func TestCQRS_TypesOfAGroupThatRaceRunOnceEach(t *testing.T) {
	eachConsumer(t, func(t *testing.T, s *typedShop) {
		var want []string
		var racing sync.WaitGroup
		processes := []hooks{s.process("shop"), s.process("shop")}
		for i := range 5 {
			id := fmt.Sprint("o", i)
			want = append(want, "placed "+id, "paid "+id)
			for _, process := range processes {
				for event, handler := range map[any]cqrs.GroupEventHandler{
					&placed{id, 100}: cqrs.NewGroupEventHandler(s.onPlaced), &paid{id, 100}: cqrs.NewGroupEventHandler(s.onPaid),
				} {
					params := cqrs.EventGroupProcessorOnHandleParams{Handler: handler, Event: event, EventName: byStruct.Name(event), Message: s.marshal(event)}
					racing.Go(func() {
						for errors.Is(process.HandleGroupEvent(params), consumer.ErrBusy) {
						}
					})
				}
			}
		}
		racing.Wait()
		require.ElementsMatch(t, want, s.ran)
		require.Empty(t, s.letters())
	})
}

func TestCQRS_AGroupThatNeverTakesItsTransactionIsReported(t *testing.T) {
	t.Parallel()
	s := &typedShop{shop: openShop(t)}
	defer s.run(func(router *message.Router) {
		s.group(router, s.process("shop").HandleGroupEvent, cqrs.NewGroupEventHandler(func(context.Context, *placed) error { return nil }))
	})()
	for i := range 20 {
		s.acks("h", placed{fmt.Sprint("o", i), 100})
	}
	require.Contains(t, s.logged(), "handler may write outside of its claim")
}
