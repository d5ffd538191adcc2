package consumer

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"weak"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
)

// typedHandlers provides the hooks that package cqrs calls instead of a middleware.
type typedHandlers struct {
	protect wrapper
	of      *core
}

// HandleEvent is an OnHandle for cqrs.EventProcessorConfig that commits the event handler's effect with its
// claim. A consumer serves one handler; with several, events are nacked with [ErrSeveralHandlers]. In that
// case give each handler its own consumer, and select it in OnHandle by params.Handler.HandlerName().
// An event whose key was used by an event of another type is dead-lettered.
func (h typedHandlers) HandleEvent(params cqrs.EventProcessorOnHandleParams) error {
	return h.handle(h.of.places.Late(), dispatch{engine.EventHook, params.EventName}, params.Message, func(ctx context.Context) error {
		return params.Handler.Handle(ctx, params.Event)
	})
}

// HandleGroupEvent is an OnHandle for cqrs.EventGroupProcessorConfig. The handlers of one group share the consumer.
// Events of different types are different intents, even if they have the same key, so renaming a type makes its events
// new. Each new event costs at least one more round trip than with [Consumer.HandleEvent].
//
// If the group has two handlers for one type, the event is nacked with [ErrSeveralHandlers] after the first. Call
// both from one handler, or give each its own consumer and select it in OnHandle by params.Handler.
func (h typedHandlers) HandleGroupEvent(params cqrs.EventGroupProcessorOnHandleParams) error {
	c, msg := h.of, params.Message
	if !c.observes() && c.served.other(msg, params.Handler) {
		return c.shared.Refuse(msg.Context(), &c.newIncoming(msg, dispatch{}).Message, dedup.ClassInfrastructure, secondHandlerError{params.GroupName}).Err()
	}
	err := h.handle(c.places.Late(), dispatch{engine.GroupHook, params.EventName}, msg, func(ctx context.Context) error {
		return params.Handler.Handle(ctx, params.Event)
	})
	if err == nil {
		c.served.note(msg, params.Handler)
	}
	return err
}

// HandleCommand is an OnHandle for cqrs.CommandProcessorConfig. All commands of the processor share the consumer, so
// Config.Key must identify the command, not just the entity that it affects. A command that reuses the key of another
// kind of command is dead-lettered, with or without Config.Fingerprint.
//
// Leave the processor's AckCommandHandlingErrors off: it would also ack commands that have to be redelivered.
func (h typedHandlers) HandleCommand(params cqrs.CommandProcessorOnHandleParams) error {
	return h.handle(nil, dispatch{engine.CommandHook, params.CommandName}, params.Message, func(ctx context.Context) error {
		return params.Handler.Handle(ctx, params.Command)
	})
}

// dispatch is what a processor has told a hook about a message.
type dispatch struct {
	hook engine.Hook
	name string // of the message's type
}

func (h typedHandlers) handle(at *routercheck.Place, told dispatch, msg *message.Message, handle func(context.Context) error) error {
	_, err := h.protect(at, told, watch(func(msg *message.Message) ([]*message.Message, error) {
		return nil, handle(msg.Context())
	}))(msg)
	return err
}

// noteProcessor remembers that the handler inside Middleware has turned out to be a processor. given is the context
// that the handler got. A processor leaves a trace in the context only if it has dispatched the message; one that
// ignores a message looks like any handler that has succeeded.
func (c *core) noteProcessor(given context.Context, msg *message.Message) {
	if msg.Context() != given && cqrs.OriginalMessageFromCtx(msg.Context()) == msg && cqrs.OriginalMessageFromCtx(given) != msg {
		c.aroundProcessor.Store(true)
	}
}

// secondHandlerError refuses the second handler that a group has for one event. Handlers of a group have no names,
// and their positions may change with any deployment, so nothing could tell their claims apart.
type secondHandlerError struct{ group string }

func (e secondHandlerError) Error() string {
	return fmt.Sprintf("two handlers of group %q take the same event, and the second would take it for a duplicate: call both from one handler, "+
		"or give each a consumer with a Name of its own, and select it in OnHandle by params.Handler", e.group)
}

func (secondHandlerError) Unwrap() error { return ErrSeveralHandlers }

// served remembers which handler of a group has had a message, for as long as the message exists. The message's
// context can't hold that, since OnHandle may replace it.
type served struct {
	by sync.Map // weak.Pointer[message.Message] → reflect.Value
}

// other reports whether a handler other than this one has had msg.
func (s *served) other(msg *message.Message, handler cqrs.GroupEventHandler) bool {
	first, found := s.by.Load(weak.Make(msg))
	// Values of package reflect are identical for copies of one interface value, even if its type is not comparable.
	return found && first != any(reflect.ValueOf(handler))
}

func (s *served) note(msg *message.Message, handler cqrs.GroupEventHandler) {
	key := weak.Make(msg)
	if _, found := s.by.LoadOrStore(key, reflect.ValueOf(handler)); !found {
		runtime.AddCleanup(msg, func(key weak.Pointer[message.Message]) { s.by.Delete(key) }, key)
	}
}
