// Package client stands in for a subscriber and a router, in tests that hand single messages to a consumer's middleware.
package client

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/deadline"
)

// Deliver redelivers a message until it is acked, or ctx has ended. The handler has no name, so its claims are those that a consumer's own
// Deliver took up to v0.7.0.
func Deliver(ctx context.Context, to consumer.Protector, delivery consumer.Delivery, handle func(context.Context) error) error {
	for ctx.Err() == nil {
		delay, err := deliver(ctx, to, delivery, handle)
		if err == nil {
			return nil
		}
		deadline.Sleep(ctx, min(delay, consumer.MaxNackHold))
	}
	return ctx.Err()
}

// Once delivers a message once, and returns the error of its nack.
func Once(ctx context.Context, to consumer.Protector, delivery consumer.Delivery, handle func(context.Context) error) error {
	_, err := deliver(ctx, to, delivery, handle)
	return err
}

func deliver(ctx context.Context, to consumer.Protector, delivery consumer.Delivery, handle func(context.Context) error) (nackDelay time.Duration, err error) {
	msg := message.NewMessageWithContext(onTopic{ctx, delivery.Topic}, delivery.ID, bytes.Clone(delivery.Payload))
	maps.Copy(msg.Metadata, delivery.Metadata)
	consumer.WithStamp(msg, delivery.Sent, "")
	delay := consumer.WithNackDelay(msg)
	chain, err := consumer.Chain(to, consumer.ChainConfig{})
	if err != nil {
		return 0, err
	}
	handler := func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg.Context()) }
	for i := len(chain) - 1; i >= 0; i-- {
		handler = chain[i](handler)
	}
	defer func() {
		if fault := recover(); fault != nil { // as a router does
			nackDelay, err = time.Second, fmt.Errorf("panic: %v", fault)
		}
	}()
	_, err = handler(msg)
	return delay.Or(time.Second), err
}

// onTopic is a context for which message.SubscribeTopicFromCtx returns the topic.
type onTopic struct {
	context.Context //nolint:containedctx // it is one
	topic           string
}

func (c onTopic) Value(key any) any {
	if name := reflect.ValueOf(key); name.Kind() == reflect.String && name.String() == "subscribe_topic" {
		return c.topic
	}
	return c.Context.Value(key)
}
