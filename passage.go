package oncebox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/wiring"
)

// To its service, a handler on the program's router is one more handler. It gets a copy of each message whose claim is taken:
//
//	claim ─► pass ─► outer middleware ─► enter ─► inner middleware ─► runOnce ─► handler
//	COMMIT ◄─ ack ◄─ Publisher ◄─ decorators ◄─ events ◄─┘
//
// So the router's ack comes before COMMIT, and only the service acks at the broker.

// passage is the way of one message through the program's router.
type passage struct {
	route *route
	ctx   context.Context  //nolint:containedctx // returned events need the transaction after their handler's context has ended
	msg   *message.Message // the router's
	// handler is the router's name for the handler. Another one may get a message that inherits ctx.
	handler     atomic.Pointer[string]
	unpublished atomic.Pointer[error]
	published   sync.Map     // the returned events that are stored
	arrived     atomic.Int32 // how often the publisher has taken one

	// These are the state of runOnce: whether the handler has begun, its error, and its events.
	ran     atomic.Bool
	own     atomic.Pointer[error]
	handled []*message.Message

	mu                sync.Mutex // guards the rest, and is held while the handler runs
	isEntered, isOver bool
	events            []*message.Message
	err               error
}

// passageKey is a context key because a router passes nothing but the message.
type passageKey struct{}

// passageOf returns the passage of a message, or nil.
func passageOf(msg *message.Message) *passage {
	p, _ := msg.Context().Value(passageKey{}).(*passage)
	name := message.HandlerNameFromCtx(msg.Context())
	if p == nil || !p.handler.CompareAndSwap(nil, &name) && *p.handler.Load() != name {
		return nil
	}
	return p
}

var (
	errNotCalled = errors.New("middleware has acked the message without waiting for its handler: " +
		"remove InstantAck and Deduplicator, and add a filter after the service's Middleware")
	errKeptOut  = errors.New("middleware before the service's has refused the message; the router's log says why")
	errNotAcked = errors.New("the router has nacked the message after its handler, as when a decorator fails; its log says why")
	errDropped  = errors.New("middleware before the service's, or a decorator, has dropped events of the handler or not waited for the publisher: " +
		"add code that filters events after the service's Middleware")
	errLostContext = errors.New("middleware after the service's has replaced the message's context, which has the transaction: derive from it, or use CopyWithContext")
	errNoClaim     = errors.New("its Middleware has got a message without a claim: add it only to the handler that has its Subscriber, " +
		"and let middleware before it keep the message's context")
)

// pass hands a message to the router, and returns its result.
func (r *route) pass(ctx context.Context, msg *message.Message) error {
	p := &passage{route: r, msg: msg.Copy()}
	p.ctx = context.WithValue(wiring.WithRecord(ctx, msg.Metadata), passageKey{}, p)
	p.msg.SetContext(p.ctx)
	select {
	case r.messages <- p.msg:
	case <-r.ended:
		return dedup.NotNow(dedup.NoEffect(errRouterClosed))
	case <-ctx.Done():
		return dedup.NoEffect(ctx.Err())
	}
	p.awaitRouter(ctx.Done())
	p.mu.Lock()
	p.isOver = true
	p.mu.Unlock()
	if p.isEntered && p.err == nil {
		p.awaitRouter(nil)
	}
	isAcked := bell.Closed(p.msg.Acked())
	switch unpublished := p.unpublished.Load(); {
	case p.err != nil, p.isEntered && isAcked && int(p.arrived.Load()) >= len(p.events):
		return p.err
	case p.isEntered && unpublished != nil:
		return *unpublished
	case p.isEntered && isAcked:
		return errDropped
	case p.isEntered:
		return errNotAcked
	case ctx.Err() != nil:
		return dedup.NoEffect(ctx.Err())
	case r.isRefused.Load():
		return dedup.NotNow(dedup.NoEffect(errNoClaim))
	case isAcked:
		return dedup.Permanent(dedup.NoEffect(errNotCalled))
	}
	return dedup.NoEffect(errKeptOut)
}

func (p *passage) awaitRouter(givenUp <-chan struct{}) {
	select {
	case <-p.msg.Acked():
	case <-p.msg.Nacked():
	case <-givenUp:
	}
}

// middleware is what [Service.Middleware] returns.
func (r *route) middleware(next message.HandlerFunc) message.HandlerFunc {
	r.wrap()
	return func(msg *message.Message) ([]*message.Message, error) {
		p := passageOf(msg)
		if p == nil || p.route != r {
			if msg.Nack(); p != nil {
				p.route.isRefused.Store(true)
			}
			return nil, r.refuseWiring(errNoClaim)
		}
		return p.enter(msg, next), nil
	}
}

// innermost is the last middleware of each handler on the program's routers. It is the only one of a processor's.
func innermost(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		switch p := passageOf(msg); {
		case p == nil && message.HandlerNameFromCtx(msg.Context()) == "" && wiring.IsCalledFrom("/oncebox.(*passage).run"):
			return nil, errLostContext
		case p == nil:
			return next(msg)
		case p.route.processor != nil:
			return p.enter(msg, next), nil
		default:
			return p.runOnce(msg, next)
		}
	}
}

// enter runs next unless that was done, and returns its events. Its error is only for the service.
func (p *passage) enter(msg *message.Message, next message.HandlerFunc) []*message.Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isEntered || p.isOver || bell.Closed(p.msg.Acked()) {
		return slices.Clone(p.events)
	}
	p.isEntered = true
	switch publisher := message.PublisherNameFromCtx(msg.Context()); publisher {
	case publisherName, destination.NoPublisher, "message.disabledPublisher":
		p.events, p.err = p.run(msg, next)
	default:
		p.err = dedup.NotNow(dedup.NoEffect(p.route.refuseWiring(
			fmt.Errorf("its publisher is a %s, which can't join the transaction: give the handler s.Publisher(), and that broker to the service", publisher))))
	}
	for _, event := range p.events {
		event.SetContext(eventContext{p.ctx, context.WithoutCancel(event.Context())})
	}
	return slices.Clone(p.events)
}

// run gives next a message of its own, so that a handler's Ack does not end the passage.
func (p *passage) run(msg *message.Message, next message.HandlerFunc) (events []*message.Message, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			events, err = nil, engine.Panicked(fault)
		}
	}()
	inner := message.NewMessageWithContext(msg.Context(), msg.UUID, msg.Payload)
	inner.Metadata = msg.Metadata
	events, err = next(inner)
	switch own := p.own.Load(); {
	case own == &wiring.ErrDeduplicator: // it has noted the message, and would drop a redelivery
		return nil, dedup.Permanent(dedup.NoEffect(p.route.refuseWiring(wiring.ErrDeduplicator)))
	case errors.Is(err, errLostContext):
		return nil, dedup.NotNow(dedup.NoEffect(p.route.refuseWiring(errLostContext)))
	case err != nil:
		return nil, err
	case own != nil: // middleware has hidden it
		return nil, *own
	case bell.Closed(inner.Nacked()):
		return nil, engine.ErrNackedEarly
	case bell.Closed(p.msg.Acked()): // COMMIT could come before the events
		return nil, dedup.Permanent(errNotCalled)
	}
	return events, nil
}

// runOnce keeps inner middleware from running the handler twice in one transaction, or from hiding its failure.
func (p *passage) runOnce(msg *message.Message, handler message.HandlerFunc) (events []*message.Message, err error) {
	if !p.ran.Swap(true) {
		p.own.Store(&errPanicked) // in case a Recoverer takes the panic
		if p.route.hasDeduplicator() {
			p.own.Store(&wiring.ErrDeduplicator)
			return nil, wiring.ErrDeduplicator
		}
		if events, err = handler(msg); err == nil {
			p.own.Store(nil)
			p.handled = events
			return events, nil
		}
		p.own.Store(&err)
	}
	if own := p.own.Load(); own != nil {
		return nil, *own
	}
	return slices.Clone(p.handled), nil
}

var errPanicked = errors.New("the handler has panicked")
