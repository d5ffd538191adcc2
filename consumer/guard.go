package consumer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/consumer/internal/wiring"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/solehandler"
	"github.com/oncebox/oncebox/store"
)

// ErrSeveralHandlers means that a [Consumer] is on several handlers of a router, as after
// router.AddMiddleware. Nothing is acked, and no handler is run.
//
// The check relies on the internals of Watermill 1.5's router. Outside a service, it delays the first message by up to 0.2 s.
// It tells handlers apart by name and topic, which has these limits:
//
//   - Two routers with the same handler name and topic count as replicas. With AddMiddleware, messages are nacked until
//     both routers have had a message.
//   - A router that is rebuilt with another handler name works once the old router has closed. If both ran at once,
//     messages are nacked for about two more seconds.
//   - The check can't see a handler stop if your code calls the consumer from another goroutine, without AddMiddleware.
//     When you rebuild such a router, keep its handler names or create a new consumer.
var ErrSeveralHandlers = errors.New("each would take the other's messages for duplicates: make a consumer for each, with a Name of its own, " +
	"and add it by handler.AddMiddleware instead of router.AddMiddleware; one function for several topics is wrapped by Middleware once, and then added for each")

func init() {
	solehandler.Declare = func(consumer any) {
		if own, is := consumer.(interface{ declareSole() }); is {
			own.declareSole()
		}
	}
}

func (c *core) declareSole() { c.places.Sole = true }

var errTwice = errors.New("the consumer is around this handler twice: add its Middleware once, and not at all to a handler that HandleAll has made")

// refuseDoubleWrap returns an error if the consumer is handling msg already: it would wait for its own claim.
func (c *core) refuseDoubleWrap(msg *message.Message) error {
	if seen, ok := msg.Context().Value(witnessKey{}).(*witness); ok && seen.by == c && seen.of == msg {
		return dedup.NotNow(dedup.NoEffect(errTwice))
	}
	return nil
}

// refuseSeveralHandlers refuses a message, without counting an attempt, if several handlers use the consumer. outcome is
// then the handler's result. Observe mode skips the check.
func (c *core) refuseSeveralHandlers(msg *message.Message, at *routercheck.Place) (refused bool, outcome error) {
	if at == nil || c.identity.Shadow {
		return false, nil
	}
	ctx := despiteEarlyAck(msg.Context(), msg)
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
	return true, c.buryIfAckedEarly(ctx, d, msg, c.nack(ctx, d, event, err))
}

// recipientOf returns the router's handler that has received msg, or the zero value if there is none.
func (l *Leased) recipientOf(msg *message.Message, at *routercheck.Place, function string) recipient {
	name := message.HandlerNameFromCtx(msg.Context())
	if at == nil || name == "" {
		return recipient{}
	}
	// After an error the message's context has ended, so its handler does not run.
	several, _ := l.places.Several(despiteEarlyAck(msg.Context(), msg), at)
	if l.config.Fingerprint == nil && l.places.AnyNamesakes() && !l.warnedOfNamesakes.Swap(true) {
		l.config.Logger.WarnContext(msg.Context(), "consumer wraps several functions under one handler name", "consumer", l.config.Name,
			"risk", "a duplicate or an unknown outcome becomes a dead letter unless it is known to be of the same function and topic",
			"next", "give each function a consumer with its own Name, or set a Fingerprint that tells their messages apart")
	}
	to := recipient{name: name, at: at, several: several != "" || l.places.AnySilent()}
	if l.config.Fingerprint == nil && !l.places.Sole && at != l.places.Late() {
		to.tag = l.tagOf(at, function, message.SubscribeTopicFromCtx(msg.Context()))
	}
	return to
}

// Handlers modify messages, for example by decrypting the payload in place or adding metadata. The
// subscriber (for redelivery), the dead letter and the next run share those bytes, so each run gets a copy.

// original returns msg as it is now. Its payload and its metadata are never changed if each run of a handler has
// been given a copy.
func original(msg *message.Message) *message.Message {
	return &message.Message{UUID: msg.UUID, Payload: msg.Payload, Metadata: msg.Metadata}
}

// copyOnto resets msg to a copy of came.
func copyOnto(msg, came *message.Message) {
	msg.UUID, msg.Payload, msg.Metadata = came.UUID, bytes.Clone(came.Payload), maps.Clone(came.Metadata)
}

// despiteEarlyAck returns the context in which to handle msg. Subscribers end it with the ack, but a message that was acked
// too early must still become a dead letter.
func despiteEarlyAck(ctx context.Context, msg *message.Message) context.Context {
	if bell.Closed(msg.Acked()) {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// identifyCountingPanics is identifyMessage for a key or fingerprint function that may panic. Without a claim the
// store can't count such runs, so this process does: after MaxAttempts the panic becomes the error.
func (c *core) identifyCountingPanics(d *delivery, msg *message.Message) (err error) {
	defer func() {
		if fault := recover(); fault != nil {
			if c.keyPanics.Add(msg.UUID, 1) < c.config.MaxAttempts && !bell.Closed(msg.Acked()) {
				panic(fault)
			}
			c.keyPanics.Forget(msg.UUID)
			err = panicked(fault)
		}
	}()
	return c.identifyMessage(d, msg)
}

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
	// handler is the name of the router's handler, and id the message's UUID.
	handler, id string
	// buriedBy is a consumer inside the handler that has made a dead letter of the message, or nil.
	buriedBy atomic.Pointer[core]
}

// tellOuter fails the run of a consumer around this one, which has made a dead letter. If that consumer completed its claim,
// no redrive would get past it.
func (c *core) tellOuter(ctx context.Context, d *delivery) {
	seen, is := ctx.Value(witnessKey{}).(*witness)
	if is && d.letter != nil && seen.id == d.letter.MessageID && seen.handler == message.HandlerNameFromCtx(ctx) {
		seen.buriedBy.Store(c)
	}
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
	returned := false
	defer func() {
		if returned || c.identity.Shadow || !bell.Closed(msg.Acked()) && !copiesAcked(ctx, msg) {
			return
		}
		if fault := recover(); fault != nil { // the message won't be redelivered, so it has to become a dead letter
			err = panicked(fault)
		}
	}()
	seen := witness{by: c, of: msg, handler: message.HandlerNameFromCtx(ctx), id: msg.UUID}
	poisoned := msg.Metadata.Get(middleware.ReasonForPoisonedKey)
	ctx = context.WithValue(ctx, witnessKey{}, &seen)
	msg.SetContext(ctx)
	produced, err := handler(msg)
	c.warnOfProcessor(ctx, msg)
	returned = true
	switch {
	case err != nil && !c.identity.Shadow && bell.Closed(msg.Acked()): // it won't be redelivered
		return nil, dedup.Permanent(fmt.Errorf("%w: %w", ErrAckedEarly, err))
	case err != nil:
		return produced, err
	case c.identity.Shadow:
		return produced, nil
	case ackedOrNackedEarly(msg) != nil:
		return nil, ackedOrNackedEarly(msg)
	case seen.runs > 1:
		return nil, ErrRanTwice
	case seen.err != nil, msg.Metadata.Get(middleware.ReasonForPoisonedKey) != poisoned:
		return nil, ErrSwallowed
	case seen.buriedBy.Load() != nil:
		err = fmt.Errorf("consumer %s, inside this one, has made a dead letter of the message: redrive that letter, and then this one", seen.buriedBy.Load().config.Name)
		if c.leased { // its own effect may have happened, so its recovery path decides
			return nil, err
		}
		return nil, dedup.Permanent(err)
	}
	return produced, nil
}

// refuseInnerRetry is runGuarded in a transaction, where a second run would commit with the writes of the failed first. It
// only warns if the failed runs have not used tx. It stops looking for Watermill's Retry once a handler has succeeded without one.
func (c *core) refuseInnerRetry(ctx context.Context, tx store.Tracking, msg *message.Message, handler message.HandlerFunc) ([]*message.Message, error) {
	if c.noRetryInside.Load() || c.identity.Shadow {
		return c.runGuarded(ctx, msg, handler)
	}
	counting := &wiring.Retried{Context: ctx, Transaction: tx}
	produced, err := c.runGuarded(counting, msg, handler)
	switch runs := counting.Runs.Load(); {
	case err == nil && counting.Tainted.Load():
		return nil, ErrRanTwice
	case err == nil && runs > 1:
		c.logFault(ctx, slog.LevelWarn, "a Retry has run the handler again in its transaction",
			"risk", "if a failed run has used the transaction, all is rolled back, and an attempt is counted",
			"next", "put Retry outside the consumer; see consumer.Chain")
	case err == nil && runs == 0:
		c.noRetryInside.Store(true)
	}
	return produced, err
}

// watchForPoisonQueue logs it if a PoisonQueue takes a message for an error that says nothing against the message.
func (c *core) watchForPoisonQueue(ctx context.Context, msg *message.Message, err error) {
	if !blameless(err) || c.places.Sole || ctx.Done() == nil || bell.Closed(msg.Acked()) {
		return
	}
	go func() {
		select {
		case <-msg.Acked():
		case <-msg.Nacked():
		case <-ctx.Done():
		}
		if bell.Closed(msg.Acked()) && strings.Contains(msg.Metadata.Get(middleware.ReasonForPoisonedKey), err.Error()) {
			c.logFault(ctx, slog.LevelError, "a PoisonQueue has taken a healthy message, in an outage or while its claim was busy",
				"next", "send such messages back from the poison topic, and give the PoisonQueue to consumer.Chain")
		}
	}()
}

// ackedOrNackedEarly returns an error if msg was acked or nacked before COMMIT.
func ackedOrNackedEarly(msg *message.Message) error {
	switch {
	case bell.Closed(msg.Acked()):
		return dedup.Permanent(ErrAckedEarly)
	case bell.Closed(msg.Nacked()):
		return ErrNackedEarly
	}
	return nil
}

// buryIfAckedEarly returns the error that nacks a message. If something has acked the message already, it will not be
// redelivered, so it is stored as a dead letter instead.
func (c *core) buryIfAckedEarly(ctx context.Context, d *delivery, msg *message.Message, err error) error {
	acked := bell.Closed(msg.Acked()) || copiesAcked(ctx, msg) && ctx.Err() != nil
	if err == nil || !acked || c.identity.Shadow || d.from != nil && d.from.batch != nil { // a batch's own messages are not acked
		return err
	}
	return c.quarantine(ctx, d, dedup.ClassPermanent, fmt.Errorf("%w: %w", ErrAckedEarly, err))
}

// copiesAcked reports whether msg is a copy, made on the way from the subscriber, of a message that is acked.
func copiesAcked(ctx context.Context, msg *message.Message) bool {
	said := arrivalOfCopy(ctx, msg)
	return said != nil && bell.Closed(said.of.Acked())
}

// ChainConfig selects the middleware that [Chain] combines with oncebox. All fields are optional.
type ChainConfig struct {
	// Outer is the outermost middleware, such as metrics. It must not retry or hide errors.
	Outer []message.HandlerMiddleware
	// PoisonQueue is Watermill's middleware that publishes failed messages. It is rarely needed, because
	// they are stored as dead letters. It gets no message whose failure is not counted, as in a shutdown or an
	// outage, with a busy claim, or with a wiring that is refused.
	PoisonQueue message.HandlerMiddleware
	// Retry retries a failed message in the process, with ResetContextOnRetry enabled. Each run has its own
	// transaction and counts as an attempt. An error marked with dedup.RetryAfter is not retried here: the
	// message returns to the broker.
	Retry *middleware.Retry
	// CorrelationID carries the correlation id to produced messages.
	CorrelationID bool
	// Timeout bounds the handler's context, below the consumer's HandlerTimeout.
	Timeout time.Duration
}

// Protector is a [Consumer] or a [Leased] consumer.
type Protector interface {
	// Middleware makes a handler take effect once for each intent.
	Middleware(next message.HandlerFunc) message.HandlerFunc
	// handlerTimeout returns 0 for a nil receiver.
	handlerTimeout() time.Duration
}

func (c *Consumer) handlerTimeout() time.Duration {
	if c == nil {
		return 0
	}
	return c.config.HandlerTimeout
}

func (l *Leased) handlerTimeout() time.Duration {
	if l == nil {
		return 0
	}
	return l.config.HandlerTimeout
}

// Chain returns the middleware of a handler in the only order that is safe, outermost
// first:
//
//	outer → poison queue → retry → oncebox → correlation id → timeout → recoverer → handler
//
// Add it to the handler, not to the router: handler.AddMiddleware(chain...). A wrong order is rejected
// before COMMIT. With Chain, so is a retry inside the transaction by any middleware.
func Chain(c Protector, config ChainConfig) ([]message.HandlerMiddleware, error) {
	if c == nil || c.handlerTimeout() == 0 {
		return nil, errors.New("chain: consumer: missing")
	}
	if config.Timeout < 0 || config.Timeout > c.handlerTimeout() {
		return nil, fmt.Errorf("chain: Timeout: %v is not between 0 and HandlerTimeout %v", config.Timeout, c.handlerTimeout())
	}
	chain := append([]message.HandlerMiddleware(nil), config.Outer...)
	if config.PoisonQueue != nil {
		chain = append(chain, wiring.Sparing(config.PoisonQueue, blameless))
	}
	if config.Retry != nil {
		retry := *config.Retry
		retry.ResetContextOnRetry = true
		asked := retry.ShouldRetry
		retry.ShouldRetry = func(params middleware.RetryParams) bool {
			return dedup.DelayOf(params.Err) == 0 && (asked == nil || asked(params))
		}
		chain = append(chain, retry.Middleware)
	}
	chain = append(chain, c.Middleware)
	if config.CorrelationID {
		chain = append(chain, middleware.CorrelationID)
	}
	if config.Timeout > 0 {
		chain = append(chain, middleware.Timeout(config.Timeout))
	}
	return append(chain, recoverer, watch), nil
}

// blamelessError is that of a nack which the consumer has not counted.
type blamelessError struct{ error }

func (e blamelessError) Unwrap() error { return e.error }

// blameless reports whether err says nothing against its message.
func blameless(err error) bool {
	if _, is := errors.AsType[blamelessError](err); is || err != nil && dedup.ClassOf(err) == dedup.ClassInfrastructure {
		return true
	}
	return errors.Is(err, context.Canceled) || errors.Is(err, ErrBusy) || errors.Is(err, dedup.ErrLeaseLost) ||
		errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrFlooded)
}

// recoverer converts a handler's panic to an error. Watermill's Recoverer prints the whole value, which may
// reveal a message, or a key in the details of a database error.
func recoverer(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) (produced []*message.Message, err error) {
		defer func() {
			if fault := recover(); fault != nil {
				produced, err = nil, panicked(fault)
			}
		}()
		return next(msg)
	}
}
