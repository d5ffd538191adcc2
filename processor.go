package oncebox

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/msgtype"
)

// Processor returns the configuration of a processor of Watermill's package cqrs, whose handlers and groups each become a consumer of their name,
// as by [Service.Middleware]. Give the processor's router to [Service.Route]:
//
//	events, err := cqrs.NewEventProcessorWithConfig(router, oncebox.Processor(s, config))
//
// Key, fingerprint and order come from each type, or from [Service.Configure]. The claims are those of [Service.Events] and its like, so remove
// that hook. Without a SubscriberConstructor, the service reads its Broker itself. A group gets no batches.
func Processor[C cqrs.EventProcessorConfig | cqrs.EventGroupProcessorConfig | cqrs.CommandProcessorConfig, Tx any](s *Service[Tx], config C) C {
	switch c := any(&config).(type) {
	case *cqrs.EventProcessorConfig:
		c.OnHandle = guarding(c.OnHandle, func(p *cqrs.EventProcessorOnHandleParams, guard *hookGuard) {
			guard.handle, p.Handler = p.Handler.Handle, struct {
				*hookGuard
				eventHandler
			}{guard, eventHandler{p.Handler}}
		})
		c.SubscriberConstructor = routing(&s.core, c.SubscriberConstructor, func(p cqrs.EventProcessorSubscriberConstructorParams) (string, *msgtype.Processor) {
			return p.HandlerName, &msgtype.Processor{Hook: engine.EventHook, Marshaler: c.Marshaler, AcksUnknown: c.AckOnUnknownEvent, Samples: []any{p.EventHandler.NewEvent()}}
		})
	case *cqrs.EventGroupProcessorConfig:
		c.OnHandle = guarding(c.OnHandle, func(p *cqrs.EventGroupProcessorOnHandleParams, guard *hookGuard) {
			guard.handle, p.Handler = p.Handler.Handle, struct {
				*hookGuard
				groupHandler
			}{guard, groupHandler{p.Handler}}
		})
		c.SubscriberConstructor = routing(&s.core, c.SubscriberConstructor, func(p cqrs.EventGroupProcessorSubscriberConstructorParams) (string, *msgtype.Processor) {
			group := &msgtype.Processor{Hook: engine.GroupHook, Marshaler: c.Marshaler, AcksUnknown: c.AckOnUnknownEvent}
			for _, handler := range p.EventGroupHandlers {
				group.Samples = append(group.Samples, handler.NewEvent())
			}
			return p.EventGroupName, group
		})
	case *cqrs.CommandProcessorConfig:
		c.OnHandle = guarding(c.OnHandle, func(p *cqrs.CommandProcessorOnHandleParams, guard *hookGuard) {
			guard.handle, p.Handler = p.Handler.Handle, struct {
				*hookGuard
				commandHandler
			}{guard, commandHandler{p.Handler}}
		})
		if c.AckCommandHandlingErrors {
			s.add(func() error { return errAcksErrors })
		}
		c.SubscriberConstructor = routing(&s.core, c.SubscriberConstructor, func(p cqrs.CommandProcessorSubscriberConstructorParams) (string, *msgtype.Processor) {
			return p.HandlerName, &msgtype.Processor{Hook: engine.CommandHook, Marshaler: c.Marshaler, AcksUnknown: true, Samples: []any{p.Handler.NewCommand()}}
		})
	}
	return config
}

// These put a handler's methods one level below those of a [hookGuard], whose Handle then wins.
type (
	eventHandler   struct{ cqrs.EventHandler }
	groupHandler   struct{ cqrs.GroupEventHandler }
	commandHandler struct{ cqrs.CommandHandler }
)

// hookGuard keeps a program's OnHandle from running a handler twice in one transaction, or from hiding its failure.
type hookGuard struct {
	handle func(context.Context, any) error
	once   sync.Once
	err    error
}

// Handle runs the handler in its first call, and returns that result.
func (g *hookGuard) Handle(ctx context.Context, value any) error {
	g.once.Do(func() {
		g.err = errPanicked // in case the hook takes the panic
		g.err = g.handle(ctx, value)
	})
	return g.err
}

// guarding returns the hook, whose handler install replaces. It returns nil for nil.
func guarding[P any](hook func(P) error, install func(*P, *hookGuard)) func(P) error {
	if hook == nil {
		return nil
	}
	return func(params P) error {
		guard := new(hookGuard)
		install(&params, guard)
		err := hook(params)
		guard.once.Do(func() {}) // waits for a handler that the hook has left running, and bars a later one
		return cmp.Or(err, guard.err)
	}
}

var errAcksErrors = errors.New("Processor: AckCommandHandlingErrors would commit the writes of a failed command: turn it off, and return dedup.Permanent(err) in place of a retry")

// routing returns a SubscriberConstructor that adds a consumer for each handler. own is that of the program, or nil.
func routing[P any](c *core, own func(P) (message.Subscriber, error), describe func(P) (name string, reader *msgtype.Processor)) func(P) (message.Subscriber, error) {
	return func(params P) (from message.Subscriber, err error) {
		if own != nil {
			if from, err = own(params); err != nil {
				return nil, err
			}
		}
		name, reader := describe(params)
		return c.addRoute(name, func(to *subscriber) error {
			to.route.processor = reader
			to.route.wrap()
			return errors.Join(to.route.readFrom(from), to.route.keyBy(nil))
		}), nil
	}
}
