package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// route is a worker of the columns without oncebox.
func route(ctx context.Context, told assignment, b biller) error {
	broker, err := brokers.Open(ctx, told.Settings.Broker, told.At)
	if err != nil {
		return err
	}
	defer broker.Close()
	sub, err := broker.Subscriber(told.Orders, brokers.Reading{Member: told.Process, Concurrency: concurrency, Back: redeliverAfter, NackDelay: nackDelay})
	if err != nil {
		return fmt.Errorf("subscribe: %w", err)
	}
	defer sub.Close()
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: redeliverAfter}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	handler := router.AddConsumerHandler("billing", told.Orders, sub, unprotected(b, broker, told.Events))
	handler.AddMiddleware(tally)
	if told.Column == columnDeduplicator {
		deduplicator, err := rememberOrders()
		if err != nil {
			return err
		}
		handler.AddMiddleware(deduplicator)
	}
	handler.AddMiddleware(markRun)
	return router.Run(ctx)
}

// unprotected is the naive handler. It publishes its event after its writes are committed.
func unprotected(b biller, broker brokers.Broker, events string) message.NoPublishHandlerFunc {
	return func(msg *message.Message) error {
		var o OrderPlaced
		if err := json.Unmarshal(msg.Payload, &o); err != nil {
			return fmt.Errorf("read order: %w", err)
		}
		var issued InvoiceIssued
		err := b.db.unclaimed(msg.Context(), func(l ledger) (err error) {
			issued, err = b.bill(msg.Context(), l, o)
			return err
		})
		if err != nil {
			return err
		}
		payload, err := json.Marshal(issued)
		if err != nil {
			return err
		}
		return broker.Publish(msg.Context(), events, brokers.Message{Key: fmt.Sprint(issued.Account), Payload: payload})
	}
}

// rememberOrders is Watermill's Deduplicator as its documentation shows it, keyed by order.
// It remembers an order when it comes, before it is handled.
func rememberOrders() (message.HandlerMiddleware, error) {
	seen, err := middleware.NewMapExpiringKeyRepository(time.Hour)
	if err != nil {
		return nil, err
	}
	return (&middleware.Deduplicator{
		KeyFactory: middleware.NewMessageHasherFromMetadataField(headerOrder),
		Repository: seen,
		Timeout:    time.Second,
	}).Middleware, nil
}

// tally reports each delivery, and whether it was blocked.
func tally(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		fmt.Println(saidDelivered)
		ran := false
		msg.SetContext(context.WithValue(msg.Context(), ranKey{}, &ran))
		produced, err := next(msg)
		if err == nil && !ran {
			fmt.Println(saidBlocked)
		}
		return produced, err
	}
}

type ranKey struct{}

// markRun tells tally that the handler itself was reached.
func markRun(handle message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		if ran, ok := msg.Context().Value(ranKey{}).(*bool); ok {
			*ran = true
		}
		return handle(msg)
	}
}
