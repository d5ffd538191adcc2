package main

import (
	"context"
	"strconv"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// wire returns the router of a trial, with the program's options.
func (p *play) wire(st *mongodb.Store, broker brokers.Broker) (*message.Router, error) {
	orderOf := func(msg *message.Message) order {
		return order{msg.Metadata.Get("id"), msg.Metadata.Get("account"), msg.Metadata.Get("marks"), msg.Metadata.Get("key")}
	}
	handle := func(ctx context.Context, msg *message.Message) error {
		t := p.turnOf(orderOf(msg))
		t.send = func(ctx context.Context, one store.Message) error {
			one.Topic = p.name
			return st.Append(ctx, one)
		}
		t.cancel = func(ctx context.Context, key string) (int, error) {
			return st.Cancel(ctx, store.Delayed{Topic: p.name, Key: key})
		}
		t.start = func(ctx context.Context, key string) (bool, error) {
			instance, err := p.saga.Start(ctx, dedup.Key{Scope: t.tenant, ID: key}, t.account)
			return instance.Joined, err
		}
		return p.handle(ctx, t)
	}
	config := consumer.Config{
		Name: p.name, MaxAttempts: attempts, NackDelay: time.Millisecond, OuterCodePassesThrough: true,
		Key: consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			return dedup.Key{Scope: p.turnOf(orderOf(msg)).tenant, ID: orderOf(msg).key}, nil
		}),
	}
	if p.has("versioned") { // they only grow, so none is stale
		config.Version = func(msg *message.Message) (string, int64, error) {
			number, err := strconv.ParseInt(orderOf(msg).id[1:], 10, 64)
			return orderOf(msg).account, number, err
		}
	}
	var protector interface {
		consumer.Protector
		HandleGroupEvent(params cqrs.EventGroupProcessorOnHandleParams) error
		Defer(sub message.Subscriber, config consumer.DeferConfig) (message.Subscriber, error)
	}
	var transactional *consumer.Consumer
	var err error
	handler := func(msg *message.Message) error { return handle(msg.Context(), msg) }
	if p.has("leased") {
		protector, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(time.Hour)})
		handler = func(msg *message.Message) error {
			return consumer.Settle(msg.Context(), func(ctx context.Context) error { return handle(ctx, msg) })
		}
	} else {
		transactional, err = consumer.New(st, config)
		protector = transactional
	}
	if err != nil {
		return nil, err
	}
	reading := brokers.Reading{Concurrency: 1, NackDelay: time.Millisecond, Back: 10 * time.Second, OrderingKey: func(msg *message.Message) string { return orderOf(msg).account }}
	if p.has("lanes") {
		reading.Concurrency = 3
	}
	if p.has("batch") {
		reading.Batch = 10
	}
	sub, err := broker.Subscriber(p.name, reading)
	if err == nil && p.has("defer") {
		sub, err = protector.Defer(sub, consumer.DeferConfig{OnDead: consumer.ContinueKey, PollEvery: 200 * time.Millisecond}) // as the plain driver does
	}
	if err != nil {
		return nil, err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	switch {
	case err != nil:
	case p.has("cqrs"):
		err = addGroup(router, p.name, sub, protector.HandleGroupEvent, handler)
	case p.has("handle-all"):
		router.AddConsumerHandler(p.name, p.name, sub, transactional.HandleAll(func(_ context.Context, all []*message.Message) error {
			for _, msg := range all {
				if err := handler(msg); err != nil {
					return err
				}
			}
			return nil
		}))
	default:
		router.AddConsumerHandler(p.name, p.name, sub, handler).AddMiddleware(protector.Middleware, middleware.Recoverer)
	}
	return router, err
}

type placed struct{}

// addGroup adds the handler as a group of package cqrs.
func addGroup(router *message.Router, name string, sub message.Subscriber, hook cqrs.EventGroupProcessorOnHandleFn, handler message.NoPublishHandlerFunc) error {
	processor, err := cqrs.NewEventGroupProcessorWithConfig(router, cqrs.EventGroupProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) { return name, nil },
		SubscriberConstructor:  func(cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) { return sub, nil },
		OnHandle:               hook, Marshaler: cqrs.JSONMarshaler{GenerateName: cqrs.StructName},
	})
	if err != nil {
		return err
	}
	return processor.AddHandlersGroup(name, cqrs.NewGroupEventHandler(func(ctx context.Context, _ *placed) error {
		return handler(cqrs.OriginalMessageFromCtx(ctx))
	}))
}

// defineSaga makes a saga whose only step counts.
func (p *play) defineSaga(st *mongodb.Store) (_ *saga.Runner, err error) {
	count := saga.Local(func(ctx context.Context, account *string) error { return p.turnOf(order{account: *account}).count(ctx) })
	steps := []saga.Step[string]{{Name: "count", Do: count, Timeout: 5 * time.Second, Retry: saga.Retry{MaxAttempts: 20, First: time.Millisecond}}}
	if p.saga, err = saga.New(st, saga.Definition[string]{Name: "saga_" + p.name, Steps: steps}); err != nil {
		return nil, err
	}
	return saga.NewRunner(st, saga.RunnerConfig{Lease: 6 * time.Second}, p.saga) // a cut connection may lose a lease
}
