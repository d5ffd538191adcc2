// Package deathwatch lets lanes read ordering keys under the watch of their consumer, which finds the messages that kill the
// process. A subscriber does not know its consumer, so the watch travels in the context of its subscription.
package deathwatch

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Reading calls read with the index of each message, in any order. unread has an entry for each: nil, or why it was left
// out. That is the reason for its dead letter, unless ctx has ended.
type Reading func(ctx context.Context, all []*message.Message, read func(i int)) (unread []error)

// For returns the watch of a consumer.Consumer or a consumer.Leased, and otherwise nil. Package consumer sets it, so that
// they need no exported method.
var For func(consumer any) Reading

type key struct{}

// With returns a context whose subscription has the watch.
func With(ctx context.Context, reading Reading) context.Context {
	return context.WithValue(ctx, key{}, reading)
}

// Of returns the watch in ctx, or nil.
func Of(ctx context.Context) Reading {
	reading, _ := ctx.Value(key{}).(Reading)
	return reading
}
