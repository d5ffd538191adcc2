package consumer_test

import (
	"context"
	"fmt"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/memory"
)

type OrderPlaced struct {
	OrderID string `json:"order_id"`
}

type OrderPaid struct {
	OrderID string `json:"order_id"`
}

// The handlers of Watermill's package cqrs are protected by a hook, not by a middleware. Here two events of one
// order arrive on one topic, each of them twice.
func Example_typedHandlers() {
	st, router := memory.New(), message.NewDefaultRouter(watermill.NopLogger{})
	channel := gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, nil)
	topicOf := func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil }
	subscriberOf := func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) { return channel, nil }
	bill := func(_ context.Context, event *OrderPlaced) error { fmt.Println("billed", event.OrderID); return nil }
	ship := func(_ context.Context, event *OrderPaid) error { fmt.Println("shipped", event.OrderID); return nil }

	handlers := []cqrs.EventHandler{cqrs.NewEventHandler("billing", bill), cqrs.NewEventHandler("shipping", ship)}
	consumers := map[string]*consumer.Consumer{}
	for _, handler := range handlers {
		name := handler.HandlerName()
		own, err := consumer.New(st, consumer.Config{Name: name, Key: consumer.JSONFields("order_id")})
		if err != nil {
			panic(err)
		}
		consumers[name] = own
	}
	processor, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: func(params cqrs.EventProcessorOnHandleParams) error {
			return consumers[params.Handler.HandlerName()].HandleEvent(params)
		},
		GenerateSubscribeTopic: topicOf, SubscriberConstructor: subscriberOf,
		Marshaler: cqrs.JSONMarshaler{}, AckOnUnknownEvent: true,
	})
	if err != nil {
		panic(err)
	}
	if err := processor.AddHandlers(handlers...); err != nil {
		panic(err)
	}

	bus, err := cqrs.NewEventBusWithConfig(channel, cqrs.EventBusConfig{
		GeneratePublishTopic: func(cqrs.GenerateEventPublishTopicParams) (string, error) { return "orders", nil },
		Marshaler:            cqrs.JSONMarshaler{},
	})
	if err != nil {
		panic(err)
	}
	stopped := make(chan error)
	go func() { stopped <- router.Run(context.Background()) }()
	<-router.Running()
	for _, event := range []any{OrderPlaced{"o1"}, OrderPaid{"o1"}, OrderPlaced{"o1"}, OrderPaid{"o1"}} {
		if err := bus.Publish(context.Background(), event); err != nil {
			panic(err)
		}
	}
	fmt.Println(router.Close(), <-stopped)

	// Output:
	// billed o1
	// shipped o1
	// <nil> <nil>
}
