package oncebox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/internal/wiring"
)

// Subscriber returns the subscriber for a handler on a router of your own, which becomes the consumer of that name. Add [Service.Middleware] to
// the handler, and give the router to [Service.Route]:
//
//	router.AddHandler("billing", "orders", s.Subscriber("billing", sub), "invoices", s.Publisher(), bill).
//		AddMiddleware(s.Middleware("billing", consumer.MessageUUID()))
//	s.Route(router)
//
// from is the subscriber that the handler had. It must read the service's Broker, if there is one, and the service closes it. Run refuses
// an adapter of Watermill whose settings would lose messages. If from is nil, the service
// reads its Broker itself, which adds lanes, batches, lag, and rewinds after a restore.
func (s *Service[Tx]) Subscriber(name string, from message.Subscriber) message.Subscriber {
	return s.addRoute(name, func(to *subscriber) error { return to.route.readFrom(from) })
}

// Middleware makes a handler of [Service.Subscriber] take effect once for each key. The context of its message carries the transaction, for
// postgres.TxFrom, [Joined] and [Publish]. key reads the message as its subscriber has delivered it.
//
// The whole router runs inside the transaction, with all middleware and decorators. Middleware before this one sees no errors: the service
// retries, and keeps dead letters. If such middleware acks a message without calling the handler, that becomes a dead letter.
func (s *Service[Tx]) Middleware(name string, key consumer.Keyer) message.HandlerMiddleware {
	return s.addRoute(name, func(to *subscriber) error { return to.route.keyBy(key) }).middleware
}

// MiddlewareLeased is like [Service.Middleware], for an effect that a transaction can't roll back; see [HandleLeased]. The handler passes its
// writes to consumer.Settle.
func (s *Service[Tx]) MiddlewareLeased(name string, key consumer.Keyer, recovery consumer.Recovery) message.HandlerMiddleware {
	return s.addRoute(name, func(to *subscriber) error {
		to.recovery = &recovery
		return to.route.keyBy(key)
	}).middleware
}

// route is a handler on a router of the program, as a consumer. It is the subscriber of that handler.
type route struct {
	of *subscriber
	// from is the program's subscriber, or nil.
	from message.Subscriber
	key  consumer.Keyer
	// processor is nil unless the handler is of package cqrs.
	processor                    *msgtype.Processor
	hasSubscriber, hasMiddleware bool
	isShared                     bool // two handlers have subscribed
	isLossy                      bool // from was refused, and must not subscribe
	// doubt counts down the first messages from the program's subscriber, which does not say whether one has killed the last process.
	doubt atomic.Int32
	// hasDeduplicator looks at the stack of its first call, which the handler's middleware is on.
	hasDeduplicator func() bool
	// early is the subscription of from that the router has begun, until the service takes it.
	early atomic.Pointer[earlySubscription]

	in       atomic.Pointer[run] // set when the router subscribes
	messages chan *message.Message
	// isRefused means that the service stops for a mistake in the wiring of the handler.
	isRefused atomic.Bool
	// wrapped is closed when the handler has the middleware, and ended when it takes no more messages.
	wrapped, ended chan struct{}
	wrap, end      func()
}

// leastDoubt covers a message in each of many partitions.
const leastDoubt = 64

// addRoute changes the route of a name, which it adds if necessary.
func (c *core) addRoute(name string, change func(to *subscriber) error) (found *route) {
	c.add(func() error {
		to := c.subscriberOf(name)
		if to != nil && to.route != nil {
			found = to.route
			return mistake.Within(mistake.Consumer(name), change(to))
		}
		found = newRoute(name)
		if to != nil {
			return fmt.Errorf("%s: is a handler of the service, and of a router too: give each a name of its own", mistake.Consumer(name))
		}
		c.consumers = append(c.consumers, found.of)
		return mistake.Within(mistake.Consumer(name), change(found.of))
	})
	return found
}

func newRoute(name string) *route {
	r := &route{messages: make(chan *message.Message), wrapped: make(chan struct{}), ended: make(chan struct{})}
	r.wrap, r.end = sync.OnceFunc(func() { close(r.wrapped) }), sync.OnceFunc(func() { close(r.ended) })
	r.of = &subscriber{name: name, route: r, handlers: []handler{{of: reflect.TypeFor[*message.Message](), run: func(ctx context.Context, value reflect.Value) error {
		return r.pass(ctx, msgtype.As[*message.Message](value))
	}}}}
	r.doubt.Store(leastDoubt)
	r.hasDeduplicator = sync.OnceValue(wiring.IsBehindDeduplicator)
	return r
}

var errSharedRoute = errors.New("is on two handlers, and each would take the other's messages for duplicates: give each a name of its own")

func (r *route) readFrom(from message.Subscriber) error {
	if _, isRoute := from.(*route); isRoute || r.hasSubscriber {
		return errSharedRoute
	}
	unmet := wiring.CheckSubscriber(from)
	r.from, r.hasSubscriber, r.isLossy = from, true, unmet != nil
	return unmet
}

func (r *route) keyBy(key consumer.Keyer) error {
	if r.hasMiddleware {
		return errSharedRoute
	}
	r.key, r.hasMiddleware = key, true
	return nil
}

// hasOwnSubscriber reports whether the program's subscriber reads for the consumer.
func (s *subscriber) hasOwnSubscriber() bool { return s.route != nil && s.route.from != nil }

// Subscribe tells the consumer its topic. Messages come once the service has started.
func (r *route) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	in, _ := ctx.Value(routedKey{}).(*run)
	if in == nil || in.subscriberOf(r.of.name) != r.of {
		return nil, mistake.Within(mistake.Consumer(r.of.name), errNotRouted)
	}
	r.isShared = r.in.Swap(in) != nil // an error would leave the router half started
	if r.of.topic = topic; r.from != nil && !r.isShared && !r.isLossy {
		r.subscribeEarly(ctx)
	}
	out := make(chan *message.Message)
	stop := context.AfterFunc(ctx, r.end)
	go func() {
		defer close(out)
		defer stop()
		for {
			select {
			case msg := <-r.messages:
				out <- msg // a router reads until the channel is closed
			case <-r.ended:
				return
			}
		}
	}()
	return out, nil
}

// Close ends the subscription, and so the service.
func (r *route) Close() error {
	r.end()
	return nil
}

// String is the subscriber's name in Watermill's logs and metrics.
func (*route) String() string { return "oncebox.Subscriber" }

// earlySubscription is one of the program's subscriber.
type earlySubscription struct {
	messages <-chan *message.Message
	cancel   func()
}

// subscribeEarly subscribes before the router reports that it runs. Programs publish then, and some brokers drop what nobody has subscribed to.
func (r *route) subscribeEarly(routing context.Context) {
	ctx, cancel := context.WithCancel(routing)
	messages, err := r.from.Subscribe(ctx, r.of.topic)
	if err != nil { // the service tries again, and reports it
		cancel()
		return
	}
	r.early.Store(&earlySubscription{messages, cancel})
	context.AfterFunc(ctx, func() {
		if r.early.Swap(nil) != nil { // the service has not started
			for msg := range messages {
				msg.Nack()
			}
		}
	})
}

// subscribeBehind returns the messages of the program's subscriber, and holds them while the gate is closed.
func (r *route) subscribeBehind(ctx context.Context, gate *feedback.Gate) (_ <-chan *message.Message, err error) {
	var messages <-chan *message.Message
	if early := r.early.Swap(nil); early != nil {
		messages = early.messages
		context.AfterFunc(ctx, early.cancel)
	} else if messages, err = r.from.Subscribe(ctx, r.of.topic); err != nil {
		return nil, err
	}
	out := make(chan *message.Message)
	go func() {
		defer close(out)
		for msg := range messages {
			if !gate.AwaitOpen(ctx) || msg.Context().Err() != nil { // its subscriber has given it up, and delivers it again
				msg.Nack()
				continue
			}
			wiring.NoteRecord(msg, r.of.topic)
			select {
			case out <- msg:
			case <-ctx.Done():
				msg.Nack()
			}
		}
	}()
	return out, nil
}

// wireRoute completes a consumer on the program's router, and refuses what does not suit it.
func (c *core) wireRoute(w *wired) (wrong error) {
	set, r := w.settings, w.route
	if r.from != nil {
		w.contract.Terms.Broker, w.contract.Terms.Group = "", c.editsOf(w.name).Group
		w.contract.HasOwnSubscriber, w.contract.BehindLoop = true, true
	}
	switch {
	case !r.hasSubscriber:
		wrong = errors.New("has the service's Middleware, and no Subscriber of that name: give the handler s.Subscriber(name, yours)")
	case !r.hasMiddleware:
		wrong = errors.New("has the service's Subscriber, and no Middleware of that name: add s.Middleware(name, key) to the handler")
	case w.contract.Observes:
		wrong = errors.New("Mode: the router's middleware would not see errors as before: observe with the Middleware of consumer.New, under the same name and key")
	}
	if own := set.Defer.OrderingKey; own != nil {
		set.Defer.OrderingKey = func(msg *message.Message) string { // it may have been written for watermill-kafka
			shown := message.NewMessageWithContext(wiring.WithRecord(msg.Context(), msg.Metadata), msg.UUID, msg.Payload)
			shown.Metadata = msg.Metadata
			return own(shown)
		}
	}
	if r.processor == nil {
		return errors.Join(wrong, w.wireRaw())
	}
	terms, unfit := r.processor.Install(&c.types, *set.forTypes(), &set.Config, c.db.roles.Versioned != nil)
	w.contract.Terms.Keys, w.contract.Terms.Types, set.Types = terms.Keys, terms.Types, terms.Keys
	if set.Defer.OrderingKey == nil {
		set.Defer.OrderingKey = r.processor.OrderingKey
	}
	return cmp.Or(wrong, unfit)
}
