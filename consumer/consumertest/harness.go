package consumertest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Handler is a function that a Watermill router accepts in AddConsumerHandler or AddHandler.
type Handler interface {
	~func(*message.Message) error | ~func(*message.Message) ([]*message.Message, error)
}

// Store is the store that [New] needs. Packages store/postgres, store/mongodb, store/dynamodb and store/memory implement it.
type Store interface {
	store.Inbox
	store.DeadLetters
	store.Outbox
}

// Harness delivers messages to a handler through its consumer, as a broker would. Each delivery simulates a
// new process: only the consumer's stored state carries over. It is not safe for concurrent use.
type Harness struct {
	t        testing.TB
	store    Store
	roles    *roles.Store
	config   consumer.Config
	recovery *consumer.Recovery // nil on the transactional path
	provider *Provider          // nil for none
	handler  message.HandlerFunc
	start    func(config consumer.Config, life *process) (message.HandlerMiddleware, error)
	outbox   *sentSince
	past     []Delivery

	keyOf func(store.Message) string // nil outside a service
	sagas []string                   // the names of the service's
}

// New returns a harness for handler and the consumer that config describes. Unlike in the service, the consumer has
// no delays, and gets a unique name so that tests can share a database. Without a Logger it logs nothing.
func New[H Handler](t testing.TB, st Store, config consumer.Config, handler H) *Harness {
	t.Helper()
	config.Name = ownName(config.Name)
	return newTransactional(t, st, config, handlerOf(handler))
}

func newTransactional(t testing.TB, st Store, config consumer.Config, handler message.HandlerFunc) *Harness {
	t.Helper()
	h := &Harness{t: t, store: st, roles: roles.Of(st), config: forTests(config), handler: handler}
	h.start = func(config consumer.Config, life *process) (message.HandlerMiddleware, error) {
		view := inbox{Store: st, of: life}
		view.Carrier = h.rolesThrough(view)
		c, err := consumer.New(view, config)
		if err != nil {
			return nil, err
		}
		return c.Middleware, nil
	}
	return h.checked()
}

// rolesThrough returns the roles of a process's view of the store, and the one that Config.Version needs.
func (h *Harness) rolesThrough(view store.Inbox) roles.Carrier {
	seen := h.roles.Narrow(view)
	seen.Versioned = h.roles.Versioned
	return roles.Carry(seen)
}

// ownName returns a name for a consumer that no other harness has.
func ownName(name string) string {
	if name == "" { // it is refused
		return ""
	}
	var own [4]byte
	_, _ = rand.Read(own[:]) // never fails
	return strings.ToValidUTF8(name[:min(len(name), 100)], "") + "-" + hex.EncodeToString(own[:])
}

// forTests overrides the settings that don't affect the handler.
func forTests(config consumer.Config) consumer.Config {
	config.NackDelay, config.BusyHold, config.Wait = -1, -1, 0
	config.Concurrency = 0 // is about the service's pool
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	return config
}

// handlerOf converts any [Handler] to a message.HandlerFunc.
func handlerOf[H Handler](handler H) message.HandlerFunc {
	given := reflect.ValueOf(handler)
	if given.IsNil() {
		return nil
	}
	if consuming := reflect.TypeFor[message.NoPublishHandlerFunc](); given.CanConvert(consuming) {
		handle, _ := given.Convert(consuming).Interface().(message.NoPublishHandlerFunc)
		return func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg) }
	}
	handle, _ := given.Convert(reflect.TypeFor[message.HandlerFunc]()).Interface().(message.HandlerFunc)
	return handle
}

// checked ends the test if the harness can't deliver anything.
func (h *Harness) checked() *Harness {
	h.t.Helper()
	if h.handler == nil || h.store == nil {
		h.t.Fatal("consumertest: the handler or the store is nil")
	}
	if _, err := h.start(h.config, newProcess()); err != nil {
		h.t.Fatalf("consumertest: %v", err)
	}
	h.outbox = watch(h.t, h.store)
	return h
}

// Deliver delivers a copy of msg to the handler and injects the given faults.
func (h *Harness) Deliver(msg *message.Message, faults ...Fault) Delivery {
	h.t.Helper()
	life := newProcess(faults...)
	if h.provider == nil && slices.ContainsFunc(faults, Fault.ofCall) {
		h.t.Fatal("consumertest: this fault is one of a Provider, and NewLeased was given none")
	}
	return h.ended(h.deliver(msg, life))
}

// DeliverTogether delivers copies of msgs concurrently, each to its own simulated process. No handler
// starts until every message has reached its handler or was nacked because its intent is busy. Deliver the
// nacked messages again yourself.
func (h *Harness) DeliverTogether(msgs ...*message.Message) []Delivery {
	h.t.Helper()
	if limited := h.roles.Limited; limited != nil && limited.MaxUnits() > 0 && len(msgs) > limited.MaxUnits() {
		h.t.Fatalf("consumertest: %d messages at once, and the store has %d connections: enlarge its pool", len(msgs), limited.MaxUnits())
	}
	meeting := newMeeting(len(msgs))
	deliveries := make([]Delivery, len(msgs))
	var all sync.WaitGroup
	for i, msg := range msgs {
		life := newProcess()
		life.meeting = meeting
		all.Go(func() { deliveries[i] = h.deliver(msg, life) })
	}
	all.Wait()
	for _, one := range deliveries {
		h.ended(one)
	}
	return deliveries
}

// errEnded means that a handler has ended its goroutine.
var errEnded = errors.New("the handler has ended its goroutine, as t.FailNow does")

// ended records a delivery, and fails the test if the handler exited its goroutine.
func (h *Harness) ended(d Delivery) Delivery {
	h.t.Helper()
	h.past = append(h.past, d)
	if errors.Is(d.Err, errEnded) {
		h.t.Fatalf("consumertest: %v", d.Err)
	}
	return d
}

func (h *Harness) deliver(msg *message.Message, life *process) (d Delivery) {
	defer life.arrive()
	config := h.config
	config.OnEvent = func(ctx context.Context, event consumer.Event) {
		d.Event = event
		if h.config.OnEvent != nil {
			h.config.OnEvent(ctx, event)
		}
	}
	protect, err := h.start(config, life)
	if err != nil {
		return Delivery{Err: err}
	}
	handle := protect(func(msg *message.Message) ([]*message.Message, error) {
		d.Runs++
		ctx := msg.Context()
		life.meet(ctx)
		returned, err := h.handler(msg)
		switch {
		case err != nil:
			return nil, err
		case life.has(HandlerFails):
			return nil, errFault
		}
		return nil, h.send(ctx, returned)
	})
	if h.provider != nil {
		defer h.provider.serve(life)()
	}
	d.Err = untilItsEnd(func() error {
		_, err := handle(copyOf(msg))
		return err
	})
	if d.Crashed = life.dead.Load(); d.Crashed {
		d.Err = life.loseLease()
	}
	d.Acked = d.Err == nil && !d.Crashed
	return d
}

// untilItsEnd runs work on its own goroutine, so that it may call runtime.Goexit.
func untilItsEnd(work func() error) error {
	err := errEnded
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if fault := recover(); fault != nil { // a router nacks then
				err = fmt.Errorf("the handler panicked: %v\n%s", fault, debug.Stack())
			}
		}()
		err = work()
	}()
	<-done
	return err
}

func copyOf(msg *message.Message) *message.Message {
	fresh := msg.Copy()
	fresh.Payload = bytes.Clone(msg.Payload)
	fresh.SetContext(msg.Context())
	return fresh
}

// ReturnTopic is the topic of the messages that a handler returns. In the service, router.AddHandler sets it.
const ReturnTopic = "returned"

// send stores the messages that a handler returned. The consumer can't, because it gets the topic from a router.
func (h *Harness) send(ctx context.Context, returned []*message.Message) error {
	if len(returned) == 0 {
		return nil
	}
	encoded, err := outbox.Config{}.EncodeAll(ctx, ReturnTopic, returned...)
	if err != nil {
		return err
	}
	if h.recovery != nil {
		return consumer.Settle(ctx, func(ctx context.Context) error { return h.store.Append(ctx, encoded...) })
	}
	return h.store.Append(ctx, encoded...)
}

// Letters returns the dead letters of the handler's consumer, the newest first.
func (h *Harness) Letters() []store.StoredLetter {
	h.t.Helper()
	const most = 1000
	letters, err := h.store.Letters(context.Background(), h.config.Name, most)
	if err != nil {
		h.t.Fatalf("consumertest: %v", err)
	}
	return letters
}

// Sent returns, in order, all messages committed to the store's outbox since the harness was created,
// except those with a Delay.
func (h *Harness) Sent() []store.Message {
	h.t.Helper()
	return h.outbox.messages()
}
