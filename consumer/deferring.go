package consumer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/engine/retrier"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/wiring"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [DeferConfig].
const (
	// defaultDeferLimit lets 1 % of 10,000 messages a second fail for a quarter of an hour.
	defaultDeferLimit = 100_000
	// defaultDeferPoll is how long a redriven message may wait.
	defaultDeferPoll = 2 * time.Second
)

// DeferConfig configures [Consumer.Defer]. The zero value works.
type DeferConfig struct {
	// After is the longest delay for which a failed message stays with its subscriber. One whose next attempt is further
	// away is deferred. Defaults to 0: the first failure defers it.
	After time.Duration
	// OnDead says what a dead letter means for the later messages of its ordering key. Defaults to HoldKey if the program
	// states an order, by OrderingKey here or in the subscriber, and otherwise to ContinueKey.
	OnDead DeadPolicy
	// OrderingKey returns the ordering key of a message, or "" for none, if its subscriber has no lanes. The rules of
	// [Keyer] apply to it. Required unless the subscriber is one of oncebox's, and not wrapped. There it defaults to the
	// record's key on Kafka, to the outbox's on a Postgres stream, to the group on a FIFO queue of SQS, and otherwise to none.
	// A message for which that default finds no key is not deferred, since any later one would pass it.
	OrderingKey func(*message.Message) string
	// Limit is how many deferred messages the consumer may have; several processes can exceed it by what they defer in
	// five polls. Beyond it, messages are nacked as without deferral. Defaults to 100,000.
	Limit int
	// Concurrency is how many deferred messages a subscription runs at once, beside those of its subscriber. Defaults to 4.
	Concurrency int
	// PollEvery is how often a subscription looks for what others have deferred or redriven. Defaults to 2 s.
	PollEvery time.Duration
	// Logger gets the error of a failure that defers its message, which the router does not see. Give it the router's.
	// Defaults to a line in the consumer's log, at most once a minute and without the error, whose text may hold data.
	Logger watermill.LoggerAdapter
}

// DeadPolicy selects what happens to an ordering key when one of its messages becomes a dead letter.
type DeadPolicy string

// The policies.
const (
	// ContinueKey lets the later messages pass the letter.
	ContinueKey DeadPolicy = "continue"
	// HoldKey defers the later messages until the letter is redriven, which runs it first, or dropped, or its unknown
	// outcome is resolved. Only a message whose own run has failed holds its key, and in a service one that can't be read.
	HoldKey DeadPolicy = "hold"
)

func (c DeferConfig) withDefaults(sub message.Subscriber) DeferConfig {
	if c.OnDead == "" && (c.OrderingKey != nil || feedback.StatesOrder(sub)) {
		c.OnDead = HoldKey
	}
	c.OnDead, c.Limit = cmp.Or(c.OnDead, ContinueKey), cmp.Or(c.Limit, defaultDeferLimit)
	c.Concurrency, c.PollEvery = cmp.Or(c.Concurrency, defaults.DeferConcurrency), cmp.Or(c.PollEvery, defaultDeferPoll)
	return c
}

// validate expects the defaults to be filled in.
func (c DeferConfig) validate() error {
	var wrong []error
	refuse := func(is bool, format string, value any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, value))
		}
	}
	refuse(c.After < 0, "After: %v is negative", c.After)
	refuse(c.OnDead != ContinueKey && c.OnDead != HoldKey, "OnDead: unknown value of %d bytes; use ContinueKey or HoldKey", len(c.OnDead))
	refuse(c.Limit < 0, "Limit: %d is negative", c.Limit)
	refuse(c.Concurrency < 0, "Concurrency: %d is negative", c.Concurrency)
	refuse(c.PollEvery < 0 || c.PollEvery > 30*time.Second, "PollEvery: %v is not from 0 to 30 s", c.PollEvery)
	return errors.Join(wrong...)
}

// Defer wraps a subscriber so that a failing message delays only its own ordering key. The message is stored in the
// consumer's database and acked, as are the later ones of its key. When it is due, any process delivers it again through
// the returned subscriber. Redriven dead letters come that way too.
//
//	deferring, err := billing.Defer(sub, consumer.DeferConfig{})
//	router.AddConsumerHandler("billing", "orders", deferring, handle).AddMiddleware(billing.Middleware)
//
// Give the result only to handlers of this consumer, one for each topic. For a message that it defers, Middleware returns
// nil, so code that must follow the handler's success belongs inside. Order per key holds if the subscriber
// keeps it, once all processes of the consumer defer. A deferred message keeps its UUID, metadata and payload, but not the
// values that its subscriber has put into its context. If its idempotency key is then another, it is dead-lettered.
//
// The store must have the role [store.Deferring]; on Postgres, that needs migration 10. The error lists every invalid
// field of config. Closing the result closes sub.
func (c *core) Defer(sub message.Subscriber, config DeferConfig) (message.Subscriber, error) {
	config = config.withDefaults(sub)
	wrong := []error{config.validate(), wiring.CheckSubscriber(sub)}
	if sub == nil {
		wrong = append(wrong, errors.New("subscriber: missing"))
	}
	if _, twice := sub.(*deferring); twice {
		wrong = append(wrong, errors.New("subscriber: defers already; wrap the plain one for each consumer"))
	}
	if sub != nil && config.OrderingKey == nil && !isOwn(sub) {
		wrong = append(wrong, fmt.Errorf(`OrderingKey: missing, and %T tells none: any message would pass a failing one; return "" if that is wanted`, sub))
	}
	if c.roles.Deferring == nil {
		wrong = append(wrong, errors.New("store: lacks the role store.Deferring; "+engine.PassOnAdvice))
	}
	if c.observes() {
		wrong = append(wrong, errors.New("Mode: a consumer that only observes defers nothing"))
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, fmt.Errorf("defer for consumer %s: %w", c.config.Name, err)
	}
	return &deferring{of: c, inner: sub, config: config, closing: make(chan struct{})}, nil
}

// isOwn reports whether a subscriber is of a package below this one. Those tell the ordering keys of their messages.
func isOwn(sub message.Subscriber) bool {
	of := reflect.TypeOf(sub)
	return of.Kind() == reflect.Pointer && strings.HasPrefix(of.Elem().PkgPath(), reflect.TypeFor[core]().PkgPath()+"/")
}

// deferring is the subscriber that Defer returns.
type deferring struct {
	of      *core
	inner   message.Subscriber
	config  DeferConfig
	closing chan struct{}
	running sync.WaitGroup // has an entry for each retrier

	mu sync.Mutex // guards the closing of closing, and running against a Wait that overtakes an Add
}

// deferral is one of its subscriptions.
type deferral struct {
	*deferring
	topic    string
	engine   *engine.Deferral
	messages chan *message.Message
}

// Subscribe delivers the inner subscriber's messages and the deferred ones.
//
// Invariant: it calls the inner Subscribe directly, and keeps its name; see wiring.BeforeRouter.
func (s *deferring) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	d := &deferral{deferring: s, topic: topic, messages: make(chan *message.Message)}
	if err := d.enter(); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	stopping, stop := context.WithCancel(ctx)
	d.engine = s.of.shared.NewDeferral(ctx, engine.DeferralConfig{
		Topic: topic, After: s.config.After, PollEvery: s.config.PollEvery, Limit: s.config.Limit, Concurrency: s.config.Concurrency,
		HoldKey: s.config.OnDead == HoldKey, KeylessInOrder: s.config.OrderingKey == nil, LogFailure: failuresTo(s.config.Logger),
		Deliver: func(due store.Due) retrier.Answer { return d.redeliver(ctx, stopping, due) },
	})
	told := feedback.SubscriptionOf(ctx)
	told.Brake, told.Watch = d.engine.Brake(), s.of.shared.WatchLanes
	from, err := s.inner.Subscribe(feedback.WithSubscription(ctx, told), topic)
	if err != nil {
		stop()
		d.leave()
		return nil, err
	}
	go d.run(stopping, stop, from) // it ends with the inner subscription
	return d.messages, nil
}

// failuresTo returns what logs a deferred failure with the router's fields, or nil if logger is nil.
func failuresTo(logger watermill.LoggerAdapter) func(*engine.Message, error) {
	if logger == nil {
		return nil
	}
	return func(failed *engine.Message, err error) {
		logger.Error("Handler returned error; its message is deferred", err, watermill.LogFields{"handler_name": failed.Handler, "message_uuid": failed.ID})
	}
}

// enter refuses a second subscription of a topic: each would get deferred messages of the other's handler.
func (d *deferral) enter() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bell.Closed(d.closing) {
		return errors.New("subscriber is closed")
	}
	if _, taken := d.of.defers.LoadOrStore(d.topic, true); taken {
		return fmt.Errorf("consumer %s already defers the messages of topic %s: give the other handler a consumer with its own Name", d.of.config.Name, d.topic)
	}
	d.running.Add(1)
	return nil
}

func (d *deferral) leave() {
	d.of.defers.Delete(d.topic)
	d.running.Done()
}

// run closes the channel last, so that a router that waits for it also waits for the retries.
func (d *deferral) run(stopping context.Context, stop context.CancelFunc, from <-chan *message.Message) {
	var others sync.WaitGroup
	others.Go(func() {
		defer d.leave()
		d.engine.Run(stopping)
	})
	others.Go(func() {
		select {
		case <-d.closing:
			stop()
		case <-stopping.Done():
		}
	})
	for msg := range from {
		if d.attach(msg, nil); !d.send(stopping, msg) {
			msg.Nack()
		}
	}
	stop()
	others.Wait()
	close(d.messages)
}

// attach tells the consumer that a message may be deferred, and keeps it as it is now: its retry passes the same
// middleware again.
func (d *deferral) attach(msg *message.Message, due *store.Due) *arrival {
	said := arrivalOfCopy(msg.Context(), msg)
	if said == nil || said.deferral != nil {
		said = arrive(msg)
	}
	said.deferral = d
	d.engine.Attach(&said.Arrival, due)
	if said.batch == nil && due == nil {
		metadata := withWire(msg.Metadata, headers.WireFrom(msg.Context(), msg))
		said.Raw = &feedback.Envelope{ID: msg.UUID, Payload: bytes.Clone(msg.Payload), Metadata: maps.Clone(metadata)}
	}
	return said
}

// send prefers a reader that is there to a stop.
func (d *deferral) send(stopping context.Context, msg *message.Message) bool {
	select {
	case d.messages <- msg:
		return true
	default:
	}
	select {
	case d.messages <- msg:
		return true
	case <-stopping.Done():
		return false
	}
}

// redeliver delivers a deferred message, as a subscriber does.
func (d *deferral) redeliver(ctx, stopping context.Context, due store.Due) retrier.Answer {
	if due.Unreadable != nil {
		d.of.shared.LogFault(ctx, slog.LevelError, "deferred message waits for a process that has its key", "claim", due.ClaimID.String(), "error", due.Unreadable)
		return retrier.Answer{Delay: d.config.PollEvery}
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	msg := message.NewMessage(due.MessageID, bytes.Clone(due.Payload))
	maps.Copy(msg.Metadata, due.Metadata)
	for _, own := range []string{headers.OnWire, headers.Tenant, headers.Cause} {
		delete(msg.Metadata, own)
	}
	if due.Redriven { // as a published copy has it
		msg.Metadata[headers.Redrive] = headers.Copy{
			Consumer: d.of.config.Name, Topic: d.topic, ID: headers.Digest(msg.UUID), At: due.At, First: headers.FailedBefore(due.Metadata, msg.UUID),
		}.String()
	}
	msg.SetContext(headers.WithWire(ctx, msg, headers.Decode[headers.Wire](due.Metadata[headers.OnWire])))
	said := d.attach(msg, &due)
	said.Broker, said.Delay, said.Again = due.Broker, &said.delay.asked, due.Again
	copy(said.Place[:], due.Place)
	if stopping.Err() != nil || !d.send(stopping, msg) {
		return retrier.Answer{}
	}
	patience, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(stopping, func() { deadline.Sleep(patience, d.engine.Patience()); giveUp() })()
	select {
	case <-msg.Acked():
		return retrier.Answer{Acked: true, Outcome: said.Outcome()}
	case <-msg.Nacked():
		answer := retrier.Answer{Delay: said.delay.Or(d.engine.NackDelay())}
		if due.Amended {
			answer.Amended = due.Metadata
		}
		return answer
	case <-patience.Done():
		return retrier.Answer{Abandoned: true}
	}
}

// Close closes the inner subscriber, and waits for the deferred messages that are running.
func (s *deferring) Close() error {
	s.mu.Lock()
	if !bell.Closed(s.closing) {
		close(s.closing)
	}
	s.mu.Unlock()
	defer s.running.Wait()
	return s.inner.Close()
}

// errOtherDeferral keeps a deferred message from being acked by a consumer that has not deferred it.
var errOtherDeferral = errors.New("its subscriber defers for another consumer, whose messages this one would take: call Defer of the consumer that the handler has")

// errHoldsForOne refuses a second consumer in a handler: a message that holds its key can't be retried for that one.
var errHoldsForOne = errors.New("the consumer before it in this handler defers with HoldKey, and this one would lose the messages that hold a key: " +
	adviseTwo + ", or use ContinueKey")

// leaveToDeferral reports whether c must leave a message to another consumer of its handler, which defers. outcome is then
// its result. c can't come first: the other may be inside it, and c would commit its claim although the message has not
// run. If it comes after, it gets a deferred message with its retry, and has had a redriven one.
func (c *core) leaveToDeferral(msg *message.Message) (outcome engine.Outcome, left bool) {
	ctx := msg.Context()
	switch said := arrivalOfCopy(ctx, msg); {
	case said == nil || said.deferral == nil:
	case c.observes(): // it refuses nothing, but would run again with the retry
		return engine.DeferredByOther(), said.PutAside.Load()
	case said.deferral.of == c:
		said.reached.Store(true)
	case !said.reached.Load():
		return c.shared.NackUnseen(ctx, &said.Arrival, errOtherDeferral), true
	case ctx.Value(witnessKey{}) != nil: // c is inside the handler of the other
	case said.Due != nil && said.Due.Redriven:
		return engine.RedrivenForOther(), true
	case said.deferral.config.OnDead == HoldKey && !bell.Closed(said.of.Acked()):
		return c.shared.NackUnseen(ctx, &said.Arrival, errHoldsForOne), true
	case said.PutAside.Load():
		return engine.DeferredByOther(), true
	case bell.Closed(said.of.Acked()): // it won't be redelivered, so c has to handle it or keep it as a dead letter
	default:
		return c.shared.KeepOrder(ctx, &said.Arrival, func() bool { return c.config.Wants == nil || c.config.Wants(msg) })
	}
	return engine.Outcome{}, false
}
