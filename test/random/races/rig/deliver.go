package rig

import (
	"context"
	"errors"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
)

// ByID is the key of the messages that [Deliver] makes.
var ByID = consumer.Metadata("id")

// Deliver delivers a message once, and returns nil if it is acked.
func Deliver(ctx context.Context, to message.HandlerFunc, id string) error {
	msg := message.NewMessageWithContext(ctx, id, nil)
	msg.Metadata.Set("id", id)
	consumer.WithNackDelay(msg) // the consumer need not hold it
	_, err := to(msg)
	return err
}

// DeliverUntilAcked does as a broker does.
func DeliverUntilAcked(ctx context.Context, to message.HandlerFunc, id string) error {
	var last error
	if err := Until(ctx, "a message is acked", func() bool { last = Deliver(ctx, to, id); return last == nil }); err != nil {
		return errors.Join(err, last)
	}
	return nil
}
