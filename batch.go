package oncebox

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/roles"
)

// HandleAll is like [Handle], for a handler that writes many messages with one statement or a COPY. It gets the new
// messages of a batch in their order, at least one; duplicates and stale versions are left out. [Settings].Batch defaults
// to 100, and a batch never waits to fill. On a store without batches, each has one message.
//
// After an error or a panic all is rolled back, and the messages return in smaller batches until the failing one is alone.
// Only then is an attempt counted.
//
// To [Publish] an event, pass the context of the message that has caused it; see [ContextOf]. If a consumer has several
// types, add each with HandleAll: a handler is then called for each stretch of its type. Middleware is refused.
func HandleAll[T, Tx any](s *Service[Tx], name, topic string, handle func(ctx context.Context, tx Tx, messages []T) error) {
	s.subscribe(name, topic, nil, handle == nil, handler{of: reflect.TypeFor[T](), runAll: func(ctx context.Context, inside scope, values []reflect.Value) error {
		tx, err := s.txFrom(ctx)
		if err != nil {
			return err
		}
		all := make([]T, len(values))
		for i, value := range values {
			all[i] = msgtype.As[T](value)
		}
		of := inside.batch
		of.isInPlace = func(i int) bool { return s.types.IsStill(all[i], values[i], of.ownKey) }
		if err = handle(inside.in(ctx), tx, all); of.doubtful.Load() {
			return errReordered
		}
		return err
	}})
}

// batch is the messages of one call of a handler of [HandleAll].
type batch struct {
	messages []*message.Message
	// ownKey means that their keys are not from their type.
	ownKey bool
	// isInPlace reports whether the handler's slice still has a message at its index.
	isInPlace func(i int) bool
	// doubtful means that [ContextOf] was given an index at which it has not. Some handlers then mean the old index, and some the new.
	doubtful atomic.Bool
}

// use is called with an index that the handler takes for that of a message.
func (b *batch) use(i int) {
	if len(b.messages) > 1 && !b.isInPlace(i) {
		b.doubtful.Store(true)
	}
}

var errReordered = &conflict.SinglesError{
	Why:    "the handler uses ContextOf after it has sorted or filtered its slice, so an event could go to another message",
	Advice: "publish before you sort or filter, or change a copy and keep each message's index",
}

// ContextOf returns the context of one message in a handler of [HandleAll], for [Publish], [MessageFrom] and sagas. i is its
// index as the handler got it. An event then has the same ID, trace and correlation ID in whatever batch its message comes.
// The result has none of the values and deadlines that the handler has added to ctx.
//
// If the handler has moved another message to that index, now or when it publishes, the call of the handler is rolled back, and messages come one by one for a
// minute. That is logged, and uses up no attempt.
//
// It panics if i is out of range, or if ctx is not from such a handler.
func ContextOf(ctx context.Context, i int) context.Context {
	inside, _ := ctx.Value(scopeKey{}).(scope)
	of := inside.batch
	if of == nil {
		if _, isTest := rehearsal.RecorderIn(ctx); isTest {
			return ctx
		}
		of = new(batch)
	}
	if i < 0 || i >= len(of.messages) {
		panic(fmt.Sprintf("oncebox.ContextOf: the context has %d messages from HandleAll, and none with index %d", len(of.messages), i))
	}
	of.use(i)
	inside.message, inside.index = of.messages[i], i
	return inside.in(inside.message.Context())
}

var errWhoseEvent = errors.New("the context is that of a whole batch: pass oncebox.ContextOf(ctx, i), for the message that has caused the event")

// defaultBatch is that of a consumer with [HandleAll].
const defaultBatch = 100

func (s *subscriber) takesAll() bool { return s.handlers[0].runAll != nil }

// fitBatches completes the settings of a consumer with [HandleAll].
func (s *Settings) fitBatches(st *roles.Store) error {
	if s.Batch == 0 && st.Batches != nil {
		s.Batch = defaultBatch
	}
	if len(s.Middleware) > 0 {
		return errors.New("Middleware: it runs around one message, and HandleAll takes many: Configure none for this consumer, or use Handle")
	}
	return nil
}

// handleAll calls a handler for each stretch of messages of one type.
func (w *wired) handleAll(ctx context.Context, messages []*message.Message) error {
	values, from := make([]reflect.Value, len(messages)), 0
	handlers := make([]int, len(messages))
	for i, msg := range messages {
		var err error
		if handlers[i], values[i], err = w.open(msg); err != nil {
			return err
		}
		w.warnOfCommand(msg)
	}
	for i, index := range handlers {
		if i+1 < len(handlers) && handlers[i+1] == index {
			continue
		}
		if err := w.handlers[index].runAll(ctx, w.scopeOf(messages[from:i+1]), values[from:i+1]); err != nil {
			return err
		}
		from = i + 1
	}
	return nil
}

func (w *wired) scopeOf(messages []*message.Message) scope {
	inside := w.scope
	inside.batch = &batch{messages: messages, ownKey: w.ownKey}
	return inside
}

// batchHandler returns the router's handler for a consumer with [HandleAll]. Only a message that comes alone has its
// failure reported, so only that passes inner, the part of the chain inside the consumer.
func (w *wired) batchHandler(by *consumer.Consumer, inner []message.HandlerMiddleware) message.HandlerFunc {
	var alone message.HandlerFunc = w.handle
	for _, around := range slices.Backward(inner) {
		alone = around(alone)
	}
	handle := by.HandleAll(func(ctx context.Context, messages []*message.Message) error {
		if len(messages) > 1 {
			return w.handleAll(ctx, messages)
		}
		_, err := alone(messages[0])
		return err
	})
	return func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg) }
}
