package main

import (
	"context"
	"errors"
	"regexp"
	"slices"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
)

// form is how a program puts its consumers into a router.
type form struct {
	// routes tell the reference what the program means to do.
	routes []route
	add    func(s *service) error
	// whole is in place of add, for a program that is a service of package oncebox. It returns its Run.
	whole func(s *service) func(context.Context) error
	// refusal is a regular expression for the errors by which oncebox may refuse it; empty if it has to work.
	refusal string
	// typed means that its producer uses package cqrs, which puts a message's type into the metadata.
	typed bool
	// takesAcks means that a handler may ack its message, since it has only a copy, and its service acks after COMMIT.
	takesAcks bool
	// skipsBacklog means that it must not handle what the topic holds at its first start.
	skipsBacklog bool
	// command makes a message a saga's command, and refusals returns the commands that were answered so. Both are nil for other forms.
	command  func(w *wiring, msg *message.Message)
	refusals func(ctx context.Context, t *trial) ([]delivery, error)
	// kinds is what it means if two types of message have one key.
	kinds kinds
}

func (f form) refusedBy(reason string) bool {
	return f.refusal != "" && regexp.MustCompile(f.refusal).MatchString(reason)
}

// route is a consumer's handler.
type route struct {
	consumer, book string
	name, value    string // it takes the messages with this metadata; all if both are empty
}

type kinds int

const (
	kindsAreApart   kinds = iota // no consumer gets both
	kindsAreIntents              // both take effect
	kindsConflict                // the second has reused the key
)

var (
	billing            = []route{{consumer: "billing", book: "billing"}}
	billingAndShipping = []route{billing[0], {consumer: "shipping", book: "shipping"}}
)

// Types of message for cqrs.
type (
	placed struct{}
	paid   struct{}
)

var marshaler = cqrs.JSONMarshaler{GenerateName: cqrs.StructName}

// forms have weights instead of percentages: each program has one.
var forms = []*option{
	formed("middleware", 34, 0, 0, form{routes: billing, add: addMiddleware}),
	formed("chain", 14, 0, 0, form{routes: billing, add: func(s *service) error {
		chain, err := consumer.Chain(s.consumer("billing"), consumer.ChainConfig{PoisonQueue: idlePoisonQueue(), CorrelationID: true, Timeout: patience})
		s.addHandler("billing", s.handler("billing")).AddMiddleware(slices.Concat(chain, s.inside)...)
		return err
	}}),
	formed("router-middleware", 3, 0, 0, form{routes: billing, add: func(s *service) error {
		s.router.AddMiddleware(s.consumer("billing").Middleware)
		s.addHandler("billing", s.handler("billing")).AddMiddleware(s.inside...)
		return nil
	}}),
	formed("handle-all", 14, 0, isInside, form{routes: billing, add: func(s *service) error {
		s.router.AddConsumerHandler("billing", topic, s.subscriber("billing"), s.consumer("billing").HandleAll(
			func(_ context.Context, all []*message.Message) error {
				for _, msg := range all {
					if err := s.handleAndSend(msg.Context(), "billing", msg); err != nil {
						return err
					}
				}
				return nil
			}))
		return nil
	}}),
	formed("wrapped", 3, 0, 0, form{routes: billing, add: func(s *service) error {
		s.addHandler("billing", s.wrapped("billing"))
		return nil
	}}),
	formed("two-in-one-handler", 4, 0, 0, form{routes: billingAndShipping, add: func(s *service) error {
		s.addHandler("orders", inTurn(s.wrapped("billing"), s.wrapped("shipping")))
		return nil
	}}),
	formed("then-leased", 2, 0, 0, form{routes: billingAndShipping, add: func(s *service) error {
		s.addHandler("orders", inTurn(s.wrapped("billing"), s.leased("shipping").Middleware(within(s.inside, s.settling("shipping")))))
		return nil
	}}),
	formed("consumer-by-tenant", 3, readsMessages, 0, form{
		routes: []route{{"acme", "acme", "tenant", "acme"}, {"zeta", "zeta", "tenant", "zeta"}},
		add: func(s *service) error {
			acme, zeta := s.wrapped("acme"), s.wrapped("zeta")
			s.addHandler("orders", func(msg *message.Message) ([]*message.Message, error) {
				if msg.Metadata.Get("tenant") == "zeta" {
					return zeta(msg)
				}
				return acme(msg)
			})
			return nil
		},
	}),
	formed("two-handlers", 5, 0, 0, form{routes: billingAndShipping, add: func(s *service) error {
		for _, name := range []string{"billing", "shipping"} {
			s.addHandler(name, s.handler(name)).AddMiddleware(append([]message.HandlerMiddleware{s.consumer(name).Middleware}, s.inside...)...)
		}
		return nil
	}}),
	formed("leased", 5, 0, 0, form{routes: billing, add: func(s *service) error {
		s.addHandler("billing", within(s.inside, s.settling("billing"))).AddMiddleware(s.leased("billing").Middleware)
		return nil
	}}),
	// Outer code that acks or drops messages would do so before the refusal.
	formed("consumer-twice", 1, neverRuns, readsMessages, form{routes: billing, refusal: "around this handler twice|make a consumer for each", add: func(s *service) error {
		c := s.consumer("billing")
		s.addHandler("billing", within(s.inside, s.handler("billing"))).AddMiddleware(c.Middleware, c.Middleware)
		return nil
	}}),

	formed("cqrs-events", 3, 0, isInside, form{
		routes: []route{{"placed", "placed", "name", "placed"}, {"paid", "paid", "name", "paid"}}, typed: true,
		add: func(s *service) error {
			consumers := map[string]*consumer.Consumer{"placed": s.consumer("placed"), "paid": s.consumer("paid")}
			processor, err := s.eventProcessor(func(params cqrs.EventProcessorOnHandleParams) error {
				return consumers[params.Handler.HandlerName()].HandleEvent(params)
			})
			if err != nil {
				return err
			}
			return processor.AddHandlers(cqrs.NewEventHandler("placed", typed[placed](s, "placed")), cqrs.NewEventHandler("paid", typed[paid](s, "paid")))
		},
	}),
	formed("cqrs-group", 3, 0, isInside, form{routes: billing, typed: true, kinds: kindsAreIntents, add: func(s *service) error {
		return s.addGroup(s.consumer("billing").HandleGroupEvent, marshaler,
			cqrs.NewGroupEventHandler(typed[placed](s, "billing")), cqrs.NewGroupEventHandler(typed[paid](s, "billing")))
	}}),
	formed("cqrs-commands", 3, 0, isInside, form{
		routes: []route{{"billing", "placed", "name", "placed"}, {"billing", "paid", "name", "paid"}}, typed: true, kinds: kindsConflict,
		add: func(s *service) error {
			processor, err := cqrs.NewCommandProcessorWithConfig(s.router, cqrs.CommandProcessorConfig{
				GenerateSubscribeTopic: func(cqrs.CommandProcessorGenerateSubscribeTopicParams) (string, error) { return topic, nil },
				SubscriberConstructor: func(params cqrs.CommandProcessorSubscriberConstructorParams) (message.Subscriber, error) {
					return s.subscriber(params.HandlerName), nil
				},
				OnHandle: s.consumer("billing").HandleCommand, Marshaler: marshaler,
			})
			if err != nil {
				return err
			}
			return processor.AddHandlers(cqrs.NewCommandHandler("placed", typed[placed](s, "placed")), cqrs.NewCommandHandler("paid", typed[paid](s, "paid")))
		},
	}),
	formed("cqrs-middleware", 2, 0, isInside|readsMessages, form{
		routes: []route{{"paid", "paid", "name", "paid"}}, typed: true, refusal: "OnHandle|HandleEvent",
		add: func(s *service) error {
			processor, err := s.eventProcessor(nil)
			if err != nil {
				return err
			}
			handler, err := processor.AddHandler(cqrs.NewEventHandler("paid", typed[paid](s, "paid")))
			if err == nil {
				handler.AddMiddleware(s.consumer("paid").Middleware)
			}
			return err
		},
	}),
}

func formed(name string, weight int, has, excludes trait, f form) *option {
	return &option{part: part{name: name, has: isForm | has, excludes: isForm | excludes}, percent: weight, wire: func(w *wiring) { w.form, w.formName = f, name }}
}

// addMiddleware is the form of the manual, and that of a program without any.
func addMiddleware(s *service) error {
	s.addHandler("billing", s.handler("billing")).AddMiddleware(append([]message.HandlerMiddleware{s.consumer("billing").Middleware}, s.inside...)...)
	return nil
}

func within(chain []message.HandlerMiddleware, handler message.HandlerFunc) message.HandlerFunc {
	for _, one := range slices.Backward(chain) {
		handler = one(handler)
	}
	return handler
}

func inTurn(first, second message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		if _, err := first(msg); err != nil {
			return nil, err
		}
		return second(msg)
	}
}

// wrapped is a book's handler, which the program itself has wrapped in the consumer of that name.
func (s *service) wrapped(book string) message.HandlerFunc {
	return s.consumer(book).Middleware(within(s.inside, s.handler(book)))
}

func (s *service) eventProcessor(onHandle cqrs.EventProcessorOnHandleFn) (*cqrs.EventProcessor, error) {
	return cqrs.NewEventProcessorWithConfig(s.router, cqrs.EventProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return topic, nil },
		SubscriberConstructor: func(params cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return s.subscriber(params.HandlerName), nil
		},
		OnHandle: onHandle, Marshaler: marshaler, AckOnUnknownEvent: true,
	})
}

// addGroup adds the group "billing".
func (s *service) addGroup(onHandle cqrs.EventGroupProcessorOnHandleFn, names cqrs.JSONMarshaler, handlers ...cqrs.GroupEventHandler) error {
	processor, err := cqrs.NewEventGroupProcessorWithConfig(s.router, cqrs.EventGroupProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) { return topic, nil },
		SubscriberConstructor: func(params cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return s.subscriber(params.EventGroupName), nil
		},
		OnHandle: onHandle, Marshaler: names, AckOnUnknownEvent: true,
	})
	if err != nil {
		return err
	}
	return processor.AddHandlersGroup("billing", handlers...)
}

func typed[T any](s *service, book string) func(context.Context, *T) error {
	return func(ctx context.Context, _ *T) error {
		msg := cqrs.OriginalMessageFromCtx(ctx)
		if msg == nil {
			return errors.New("the context has lost its message")
		}
		return s.handleAndSend(ctx, book, msg)
	}
}
