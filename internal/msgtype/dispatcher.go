//go:build ignore

package msgtype

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/store"
)

// dispatcher leads the messages of one consumer to the handlers of their types.
type dispatcher struct {
	settings Settings // as the program has left them
	scope    scope
	routes   []*route
	raw      *route // in place of routes, for a handler of undecoded messages
	nameless *route // the only one, as it takes a message without a type; nil unless it is lenient
	byName   map[string]*route
	beside   map[string]string // the types of the service's other consumers of its topic, by each of their names
	others   atomic.Pointer[others]

	rules     contract.Reading
	inService map[string]bool // the names of the types that the service's other consumers handle, on any topic

	tookNameless atomic.Bool     // a message without a type has gone to its only handler
	firsts       chan<- struct{} // tells the service that the consumer has had the first message of a type

	mu     sync.Mutex
	logged map[string]bool // what is logged only once
}

// route is a handler with what is known of its type.
type route struct {
	handler
	*kind
	dispatcher *dispatcher
	had        *atomic.Bool                 // a message of its type
	guessed    atomic.Pointer[payload.Name] // the first full name that a guess has led here
}

// noteFirst sets a flag that the contract must learn of.
func (d *dispatcher) noteFirst(flag *atomic.Bool) {
	if !flag.Swap(true) {
		select {
		case d.firsts <- struct{}{}:
		default:
		}
	}
}

// remember takes over the types that the contract knows the consumer to have had.
func (d *dispatcher) remember(had []string) {
	d.tookNameless.Store(slices.Contains(had, contract.Nameless))
	for _, r := range d.routes {
		r.had.Store(slices.Contains(had, r.name))
	}
}

// had returns the types of which the consumer has had a message.
func (d *dispatcher) had() (types []string) {
	for _, r := range d.routes {
		if r.had.Load() {
			types = append(types, r.name)
		}
	}
	if d.tookNameless.Load() {
		types = append(types, contract.Nameless)
	}
	return types
}

// Wiring returns the consumer of that name as the service has wired it, for tests: its configuration, and the handler
// that it protects. leased says whether it is for consumer.NewLeased. Horizon is not set, since no broker is asked, and
// the consumer counts as new. The error lists every mistake of the service that shows without a connection. See consumertest.Service.
func (s *Service[Tx]) Wiring(name string) (config consumer.LeasedConfig, handler message.HandlerFunc, leased bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.wire()
	for _, one := range all { // no store is asked, so each is new
		if one.rules(contract.Strict) != contract.Lenient {
			err = errors.Join(err, within(about(one.name), one.unlessLenient))
		}
	}
	if i := slices.IndexFunc(all, func(one *wired) bool { return one.name == name }); i >= 0 && err == nil {
		handler = all[i].handle
		for _, around := range slices.Backward(all[i].settings.Middleware) {
			handler = around(handler)
		}
		return all[i].settings.LeasedConfig, handler, all[i].recovery != nil, nil
	}
	return config, nil, false, cmp.Or(err, fmt.Errorf("%s: the service has no handler of that name%s", about(name), s.suggest(name)))
}

// wired is a consumer that is ready to be built.
type wired struct {
	*subscriber
	deployment
	dispatcher *dispatcher                                     // nil for a handler of undecoded messages
	handle     message.HandlerFunc                             // without its Middleware
	handleAll  func(context.Context, []*message.Message) error // only if it takesAll
	began      contract.Reading                                // the rules under which it began, once it has signed
	// hasDeferred is known only if a consumer of the service does not defer.
	hasDeferred bool
	mayDefer    bool // its store can, and its process runs all the time
}

// wireOne combines a consumer's handlers with its settings.
func (c *core) wireOne(sub *subscriber) (*wired, error) {
	settings, wrong := c.settingsOf(sub.name, sub.recovery)
	if settings.Key == nil {
		settings.Key = sub.key
	}
	if sub.takesAll() {
		wrong = errors.Join(wrong, settings.fitBatches(c.db.store))
	}
	d := &dispatcher{settings: *settings, scope: scope{of: c, outbox: settings.Outbox}, logged: make(map[string]bool), firsts: c.firsts}
	w := &wired{subscriber: sub, deployment: deployment{settings: settings, leaves: payload.NewLeaves()}}
	orderingKey := d.orderingKey
	if first := sub.handlers[0]; first.isRaw() {
		d.raw, orderingKey = &route{handler: first}, d.sentKey
		if settings.Key == nil {
			wrong = errors.Join(wrong, errors.New("its handler takes a *message.Message, which has no tags: Configure its Key"))
			settings.Key = consumer.NoMessages()
		}
	} else {
		wrong = errors.Join(wrong, d.route(&c.kinds, sub.handlers))
		d.install(&settings.Config)
		w.dispatcher = d
		d.beside, d.inService = c.handledBeside(sub)
	}
	for _, r := range d.routes {
		maps.Copy(w.leaves, r.leaves)
		w.unlessLenient = errors.Join(w.unlessLenient, r.hasVersions(&d.settings), d.sharesVersions(r))
	}
	w.terms = c.termsOf(sub, &d.settings, d.routes)
	d.others.Store(d.othersInService(w.terms))
	d.follow(w.rules(contract.Strict)) // until its contract is read
	settings.Types = w.terms.Keys
	if settings.Defer.OrderingKey == nil {
		settings.Defer.OrderingKey = orderingKey
	}
	w.handle = func(msg *message.Message) ([]*message.Message, error) { return nil, d.handle(msg) }
	w.handleAll = d.handleAll
	settings.OuterCodePassesThrough = true // the router is the service's own, and has nothing before the consumer
	outlast(&settings.Config)
	w.mayDefer = has[store.Deferring](c.db.store) && !c.onDemand
	if err := w.unmet(c.db.store); err != nil {
		return w, within(about(sub.name), wrong, err)
	}
	protector, err := w.protector(c.db.store)
	if err == nil {
		_, err = w.deferring(protector, new(feed), nil)
	}
	return w, within(about(sub.name), wrong, reasons(err))
}

// handledBeside returns the types that the service's other consumers of a topic handle, by each of their names. anywhere has the
// names on all topics.
func (c *core) handledBeside(sub *subscriber) (types map[string]string, anywhere map[string]bool) {
	types, anywhere = make(map[string]string), make(map[string]bool)
	for _, other := range c.consumers {
		if other == sub || other.handlers[0].isRaw() {
			continue
		}
		for _, one := range other.handlers {
			k := c.kinds.of(one.of)
			for _, name := range k.names() {
				if anywhere[name] = true; other.topic == sub.topic {
					types[name] = k.name
				}
			}
		}
	}
	return types, anywhere
}

// protector is a consumer of either kind.
type protector interface {
	consumer.Protector
	engine.Holder
	Defer(sub message.Subscriber, config consumer.DeferConfig) (message.Subscriber, error)
}

// defers reports whether the consumer reads deferred messages.
func (w *wired) defers() bool {
	return w.mayDefer && (!w.settings.NoDefer || w.hasDeferred) && w.settings.Mode != dedup.Observe
}

// deferring returns the subscriber through which the consumer reads sub.
func (w *wired) deferring(by protector, sub message.Subscriber, failures watermill.LoggerAdapter) (message.Subscriber, error) {
	if !w.defers() {
		return sub, nil
	}
	config := w.settings.Defer
	config.Concurrency = cmp.Or(config.Concurrency, max(consumer.DefaultDeferConcurrency, w.settings.Concurrency/4))
	config.Logger = cmp.Or(config.Logger, failures)
	if w.settings.NoDefer { // no delay is longer
		config.After = math.MaxInt64
	}
	return by.Defer(sub, config)
}

// protector builds the consumer.
func (w *wired) protector(st roles) (protector, error) {
	if w.recovery != nil {
		return consumer.NewLeased(st, w.settings.LeasedConfig)
	}
	return consumer.New(st, w.settings.Config)
}

func (d *dispatcher) route(known *kinds, handlers []handler) error {
	var wrong []error
	d.byName = make(map[string]*route)
	for _, one := range handlers {
		r := &route{handler: one, kind: known.of(one.of), dispatcher: d, had: new(atomic.Bool)}
		d.routes, wrong = append(d.routes, r), append(wrong, r.fitForHandler(&d.settings))
		if other := d.byName[r.name]; other != nil {
			wrong = append(wrong, fmt.Errorf("types %v and %v are both named %q: Describe each with a Name of its own", other.kind.of, r.kind.of, r.name))
		}
		if slices.Contains(d.settings.Ignore, r.name) {
			wrong = append(wrong, fmt.Errorf("Ignore: %q has a handler", r.name))
		}
		wrong = append(wrong, r.agreesOnTenant(d.routes[0].kind))
		d.byName[r.name] = r
	}
	claimed := make(map[string][]*route)
	for _, r := range d.routes {
		for _, alias := range slices.Compact(slices.Sorted(slices.Values(r.names()))) {
			claimed[alias] = append(claimed[alias], r)
		}
	}
	for alias, by := range claimed {
		if d.byName[alias] == nil && len(by) == 1 && !slices.Contains(d.settings.Ignore, alias) { // an ambiguous one has no handler
			d.byName[alias] = by[0]
		}
	}
	return errors.Join(wrong...)
}

func (d *dispatcher) handle(msg *message.Message) error {
	r, value, err := d.open(msg)
	if err != nil {
		return err
	}
	inside := d.scope
	if r.runAll != nil {
		inside.batch = []*message.Message{msg}
		return r.runAll(inside.in(msg.Context()), []reflect.Value{value})
	}
	inside.message = msg
	return r.run(inside.in(msg.Context()), value)
}

var errContractsUnread = errors.New("its type has no handler here, and the store has not said whether another deployment has one")

// open returns the route of a message, and the value for its handler.
func (d *dispatcher) open(msg *message.Message) (_ *route, value reflect.Value, _ error) {
	if d.raw != nil {
		return d.raw, reflect.ValueOf(msg), nil
	}
	m := d.read(msg)
	r, names, err := m.route, m.names, m.err
	if r == nil && err == nil {
		fate := m.ownFate()
		if fate == kept && d.holdsKey(msg, names) {
			return nil, value, dedup.Permanent(dedup.NoEffect(unhandled(names)))
		}
		if fate == unknown || fate == skipped { // it is not the message's fault
			return nil, value, dedup.NotNow(dedup.NoEffect(errContractsUnread))
		}
		return nil, value, dedup.NoEffect(fmt.Errorf("type %s has no handler here, but may have one in another deployment: finish the rollout, or Configure the type in Ignore", allShown(names)))
	}
	var absent []*payload.Field
	if err == nil {
		value, absent, err = m.take()
	}
	if err != nil { // middleware has changed it
		return nil, value, dedup.Permanent(dedup.NoEffect(err))
	}
	for _, field := range absent {
		if field.Miss() {
			d.settings.Logger.WarnContext(msg.Context(), "a tagged field has been in no message so far, and its handler gets zero", "consumer", d.settings.Name,
				"type", r.name, "field", field.Path, "next", "compare its JSON name with what is sent; if it may be left out, make it a pointer")
		}
	}
	return r, value, nil
}
