package consumer

import (
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
)

// typedHandlers provides the hooks that package cqrs calls instead of a middleware.
type typedHandlers struct {
	protect func(at *place, next message.HandlerFunc) message.HandlerFunc
	place   *place // of event handlers
}

// HandleEvent is an OnHandle for cqrs.EventProcessorConfig that commits the event handler's effect with its
// claim. A consumer serves one handler; with several, events are nacked with [ErrSeveralHandlers]. In that
// case give each handler its own consumer, and select it in OnHandle by params.Handler.HandlerName().
func (h typedHandlers) HandleEvent(params cqrs.EventProcessorOnHandleParams) error {
	return h.handle(h.place, params.Message, func(msg *message.Message) error {
		return params.Handler.Handle(msg.Context(), params.Event)
	})
}

// HandleGroupEvent is an OnHandle for cqrs.EventGroupProcessorConfig. All handlers of the
// group share the consumer, so an event that two of them handle takes effect in one only.
func (h typedHandlers) HandleGroupEvent(params cqrs.EventGroupProcessorOnHandleParams) error {
	return h.handle(h.place, params.Message, func(msg *message.Message) error {
		return params.Handler.Handle(msg.Context(), params.Event)
	})
}

// HandleCommand is an OnHandle for cqrs.CommandProcessorConfig. All commands of the processor share the consumer, so
// Config.Key must identify the command, not just the entity that it affects. Without Config.Fingerprint, the
// command's name is its fingerprint, so a command that reuses the key of another kind of command is dead-lettered.
func (h typedHandlers) HandleCommand(params cqrs.CommandProcessorOnHandleParams) error {
	msg := params.Message
	defer msg.SetContext(msg.Context())
	tellApart(msg, "command", params.CommandName)
	return h.handle(nil, msg, func(msg *message.Message) error {
		return params.Handler.Handle(msg.Context(), params.Command)
	})
}

func (h typedHandlers) handle(at *place, msg *message.Message, handle func(*message.Message) error) error {
	_, err := h.protect(at, watch(func(msg *message.Message) ([]*message.Message, error) {
		return nil, handle(msg)
	}))(msg)
	return err
}
