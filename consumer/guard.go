package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/wiring"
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

// checkWiring reports whether the consumer must not look at a message or a batch. outcome is then its result.
func (c *core) checkWiring(msg *message.Message, from *arrival, takesBatches bool) (ended bool, outcome error) {
	if err := c.refuseForeignBatch(msg, from, takesBatches); err != nil {
		return true, fmt.Errorf("consumer %s: %w", c.config.Name, err)
	}
	if bell.Closed(msg.Nacked()) && !c.observes() { // as by a consumer before this one in the same handler
		return true, dedup.NotNow(errReturned)
	}
	left, ended := c.leaveToDeferral(msg)
	if ended {
		return true, left.Err()
	}
	err := c.refuseDoubleWrap(msg)
	return err != nil, err
}

var errReturned = errors.New("the message is on its way back to its broker")

var errTwice = errors.New("the consumer is around this handler twice: add its Middleware once, and not at all to a handler that HandleAll has made")

// refuseDoubleWrap returns an error if the consumer is handling msg already: it would wait for its own claim.
func (c *core) refuseDoubleWrap(msg *message.Message) error {
	if seen, ok := msg.Context().Value(witnessKey{}).(*witness); ok && seen.isAround(c, msg) {
		return dedup.NotNow(dedup.NoEffect(errTwice))
	}
	return nil
}

// isAround reports whether the run has the claim that c would take for msg. A service passes a copy to the program's router.
func (w *witness) isAround(c *core, msg *message.Message) bool {
	return w.by == c && w.of == msg || w.by.shared.InService() && !c.shared.InService() && w.by.config.Name == c.config.Name && w.id == msg.UUID
}

// newPlace returns the place of a handler that is being wrapped. A router's first call starts the setup check.
func (c *core) newPlace() *routercheck.Place {
	at := routercheck.Sole()
	if !c.shared.InService() {
		at = c.places.Enter()
	}
	if at.OfRouter() {
		c.shared.CheckSetup()
	}
	return at
}

// refuseSeveralHandlers refuses a message, without counting an attempt, if several handlers use the consumer. outcome is
// then the handler's result. Observe mode skips the check.
func (c *core) refuseSeveralHandlers(msg *message.Message, at *routercheck.Place) (refused bool, outcome error) {
	if at == nil || c.observes() {
		return false, nil
	}
	ctx := despiteEarlyAck(msg)
	several, err := c.places.Several(ctx, at)
	if several == "" && err == nil {
		return false, nil
	}
	class := dedup.ClassCanceled
	if err == nil {
		class, err = dedup.ClassInfrastructure, fmt.Errorf("is %s: %w", several, ErrSeveralHandlers)
	}
	return true, c.shared.RefuseOrBury(ctx, &c.newIncoming(msg, dispatch{}).Message, class, err).Err()
}

// witness records the handler's own runs and error. [Chain] installs it next to the handler.
type witness struct {
	by   *core
	of   *message.Message // others may inherit its context
	runs int
	err  error
	// handler is the name of the router's handler, and id the message's UUID.
	handler, id string
	// told is what a processor of package cqrs has said about the message.
	told dispatch
	// redrive is the header of a redriven copy that has reached its addressee, here or further out; otherwise "".
	redrive string
	// buriedBy is a consumer inside the handler that has made a dead letter of the message, or nil.
	buriedBy atomic.Pointer[core]
}

// witnessKey is a context key because the program's own middleware stands between a consumer and its handler, and a released
// handler may pass its message to another consumer.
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
func (in *incoming) runGuarded(ctx context.Context, handler message.HandlerFunc) (_ []*message.Message, err error) {
	c, msg, returned := in.of, in.msg, false
	if c.isDeduplicated.Load() {
		return nil, dedup.Permanent(dedup.NoEffect(wiring.ErrDeduplicator))
	}
	defer func() {
		if returned || c.observes() || !bell.Closed(msg.Acked()) && !in.copiesAcked() {
			return
		}
		if fault := recover(); fault != nil { // the message won't be redelivered, so it has to become a dead letter
			err = engine.Panicked(fault)
		}
	}()
	seen := witness{by: c, of: msg, handler: in.Handler, id: in.ID, told: in.told, redrive: in.admittedRedrive()}
	poisoned := msg.Metadata.Get(middleware.ReasonForPoisonedKey)
	ctx = context.WithValue(ctx, witnessKey{}, &seen)
	msg.SetContext(ctx)
	produced, err := handler(msg)
	c.noteProcessor(ctx, msg)
	returned = true
	switch {
	case err != nil && !c.observes() && bell.Closed(msg.Acked()): // it won't be redelivered
		return nil, dedup.Permanent(fmt.Errorf("%w: %w", engine.ErrAckedEarly, err))
	case err != nil:
		return produced, err
	case c.observes():
		return produced, nil
	case ackedOrNackedEarly(msg) != nil:
		return nil, ackedOrNackedEarly(msg)
	case seen.runs > 1:
		return nil, engine.ErrRanTwice
	case seen.err != nil, msg.Metadata.Get(middleware.ReasonForPoisonedKey) != poisoned:
		return nil, engine.ErrSwallowed
	case seen.buriedBy.Load() != nil:
		err = fmt.Errorf("consumer %s, inside this one, has made a dead letter of the message: redrive that letter, and then this one", seen.buriedBy.Load().config.Name)
		if c.leased { // its own effect may have happened, so its recovery path decides
			return nil, err
		}
		return nil, dedup.Permanent(err)
	}
	return produced, nil
}

// admittedRedrive returns the redrive of the witness for this message.
func (in *incoming) admittedRedrive() string {
	if header := in.Metadata[headers.Redrive]; header != "" && !in.of.observes() && headers.ParseCopy(header).Consumer == in.of.config.Name {
		return header
	}
	if in.outer != nil {
		return in.outer.redrive
	}
	return ""
}

// refuseInnerRetry is runGuarded in a transaction, where a second run would commit with the writes of the failed first. It
// only warns if the failed runs have not used tx. It stops looking for Watermill's Retry once a handler has succeeded without one.
func (in *incoming) refuseInnerRetry(ctx context.Context, tx store.Tracking, handler message.HandlerFunc) ([]*message.Message, error) {
	c := in.of
	if c.isPlainInside.Load() || c.observes() {
		return in.runGuarded(ctx, handler)
	}
	counting := &wiring.Retried{Context: ctx, Transaction: tx}
	produced, err := in.runGuarded(counting, handler)
	switch runs := counting.Runs.Load(); {
	case c.noteDeduplicator(counting.Deduplicated.Load()):
		return nil, dedup.Permanent(wiring.ErrDeduplicator)
	case err == nil && counting.Tainted.Load():
		return nil, engine.ErrRanTwice
	case err == nil && runs > 1:
		c.shared.LogFault(ctx, slog.LevelWarn, "a Retry has run the handler again in its transaction",
			"risk", "if a failed run has used the transaction, all is rolled back, and an attempt is counted",
			"next", "put Retry outside the consumer; see consumer.Chain")
	case err == nil && runs == 0:
		if !c.isPlainInside.Swap(true) && !wiring.SeesRetry() {
			c.shared.LogFault(ctx, slog.LevelWarn, "this version of Watermill hides whether its Retry runs inside the consumer",
				"risk", "there, a second run would commit with the writes of the failed first", "next", "upgrade oncebox, or use consumer.Chain")
		}
	}
	return produced, err
}

// watchForDeduplicator is runGuarded under a lease. The first message that shows a Deduplicator keeps its result, since its effect can't be
// rolled back. It stops looking once a handler has succeeded without one.
func (in *incoming) watchForDeduplicator(ctx context.Context, handler message.HandlerFunc) ([]*message.Message, error) {
	c := in.of
	if c.isPlainInside.Load() {
		return in.runGuarded(ctx, handler)
	}
	watching := &wiring.Retried{Context: ctx}
	produced, err := in.runGuarded(watching, handler)
	if !c.noteDeduplicator(watching.Deduplicated.Load()) && err == nil {
		c.isPlainInside.Store(true)
	}
	return produced, err
}

// ackedOrNackedEarly returns an error if msg was acked or nacked before COMMIT.
func ackedOrNackedEarly(msg *message.Message) error {
	switch {
	case bell.Closed(msg.Acked()):
		return dedup.Permanent(engine.ErrAckedEarly)
	case bell.Closed(msg.Nacked()):
		return engine.ErrNackedEarly
	}
	return nil
}
