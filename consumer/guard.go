package consumer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
)

// Errors of the checks before COMMIT. Each means that the handler or the middleware order is wrong, and
// that nothing was committed.
var (
	// ErrAckedEarly means that the message was acked before COMMIT. The broker won't redeliver it, so it is
	// stored as a dead letter.
	ErrAckedEarly = errors.New("message was acked before COMMIT: leave Ack to the router, and InstantAck out of the chain")
	// ErrNackedEarly means that the handler nacked the message and reported success.
	ErrNackedEarly = errors.New("message was nacked by the handler: return an error instead")
	// ErrSwallowed means that a middleware between oncebox and the handler suppressed the handler's error,
	// which would have committed a partial effect.
	ErrSwallowed = errors.New("handler failed, and a middleware inside oncebox hid it: put PoisonQueue and the like outside (see consumer.Chain)")
	// ErrRanTwice means that a middleware between oncebox and the handler ran it again in the
	// same transaction.
	ErrRanTwice = errors.New("handler ran more than once in one transaction: put Retry and the like outside (see consumer.Chain)")
)

// witness records the handler's own runs and error. [Chain] installs it next to the handler.
type witness struct {
	by   *core
	of   *message.Message // others may inherit its context
	runs int
	err  error
}

type witnessKey struct{}

// watch is the innermost middleware of [Chain].
func watch(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		produced, err := next(msg)
		if seen, ok := msg.Context().Value(witnessKey{}).(*witness); ok {
			seen.runs++
			seen.err = err
		}
		return produced, err
	}
}

// runGuarded runs the handler and rejects a false success. The returned messages must be stored in the
// transaction; in observe mode without an outbox the router publishes them.
func (c *core) runGuarded(ctx context.Context, msg *message.Message, handler message.HandlerFunc) (_ []*message.Message, err error) {
	defer func() {
		if c.identity.Shadow || !closed(msg.Acked()) && !copiesAcked(ctx, msg) {
			return
		}
		if fault := recover(); fault != nil { // the message won't be redelivered, so it has to become a dead letter
			err = panicked(fault)
		}
	}()
	seen := witness{by: c, of: msg}
	poisoned := msg.Metadata.Get(middleware.ReasonForPoisonedKey)
	ctx = context.WithValue(ctx, witnessKey{}, &seen)
	msg.SetContext(ctx)
	produced, err := handler(msg)
	c.warnOfProcessor(ctx, msg)
	switch {
	case err != nil && !c.identity.Shadow && closed(msg.Acked()): // it won't be redelivered
		return nil, dedup.Permanent(fmt.Errorf("%w: %w", ErrAckedEarly, err))
	case err != nil:
		return produced, err
	case c.identity.Shadow:
		return produced, nil
	case settledEarly(msg) != nil:
		return nil, settledEarly(msg)
	case seen.runs > 1:
		return nil, ErrRanTwice
	case seen.err != nil, msg.Metadata.Get(middleware.ReasonForPoisonedKey) != poisoned:
		return nil, ErrSwallowed
	}
	return produced, nil
}

// settledEarly returns an error if msg was acked or nacked before COMMIT.
func settledEarly(msg *message.Message) error {
	switch {
	case closed(msg.Acked()):
		return dedup.Permanent(ErrAckedEarly)
	case closed(msg.Nacked()):
		return ErrNackedEarly
	}
	return nil
}

func closed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// ErrSeveralHandlers means that a [Consumer] is on several handlers of a router, as after
// router.AddMiddleware. Nothing is acked, and no handler is run.
var ErrSeveralHandlers = errors.New("each would take the other's messages for duplicates: make a consumer for each, with a Name of its own, " +
	"and add it by handler.AddMiddleware instead of router.AddMiddleware; one function for several topics is wrapped by Middleware once, and then added for each")

var errTwice = errors.New("the consumer is around this handler twice: add its Middleware once, and not at all to a handler that HandleAll has made")

// refuseDoubleWrap returns an error if the consumer is handling msg already: it would wait for its own claim.
func (c *core) refuseDoubleWrap(msg *message.Message) error {
	if seen, ok := msg.Context().Value(witnessKey{}).(*witness); ok && seen.by == c && seen.of == msg {
		return dedup.NotNow(errTwice)
	}
	return nil
}

// refuseSeveralHandlers refuses a message, without counting an attempt, if several handlers use the consumer. outcome is
// then the handler's result. Observe mode skips the check.
func (c *core) refuseSeveralHandlers(msg *message.Message, at *routercheck.Place) (refused bool, outcome error) {
	if at == nil || c.identity.Shadow {
		return false, nil
	}
	ctx := stillThere(msg.Context(), msg)
	several, err := c.places.Several(ctx, at)
	if several == "" && err == nil {
		return false, nil
	}
	d := c.newDelivery(nil)
	d.letter, d.from = c.letterOf(msg), arrivalOf(msg)
	event := d.event(EventFailed)
	event.Class = dedup.ClassCanceled
	if err == nil {
		event.Class, err = dedup.ClassInfrastructure, fmt.Errorf("is %s: %w", several, ErrSeveralHandlers)
	}
	return true, c.unlessAcked(ctx, d, msg, c.nack(ctx, d, event, err))
}

// tellHandlersApart keeps a message from passing for a duplicate of one that another handler has had.
func (l *Leased) tellHandlersApart(msg *message.Message, at *routercheck.Place) {
	if at == nil {
		return
	}
	// After an error the message's context has ended, so its handler does not run.
	if several, _ := l.places.Several(stillThere(msg.Context(), msg), at); several != "" {
		tellApart(msg, "handler", message.HandlerNameFromCtx(msg.Context()))
	}
}
