package oncebox

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// dispatcher leads the messages of one consumer to the handlers of their types. It keeps nothing of a message: each
// step decodes it again, so that no run sees what an earlier one has changed.
type dispatcher struct {
	settings Settings // as the program has left them, with Types
	scope    scope
	routes   []*route
	byName   map[string]*route
	others   map[string]bool // the names that the service's other consumers handle

	mu     sync.Mutex
	logged map[string]bool // types without a handler
}

// route is a handler with what is known of its type.
type route struct {
	handler
	*kind
}

// Wiring returns the consumer of that name as the service has wired it, for tests: its configuration, and the handler
// that it protects. leased says whether it is for consumer.NewLeased. Horizon is not set, since no broker is asked. The
// error lists every mistake of the service that shows without a connection. See consumertest.Service.
func (s *Service[Tx]) Wiring(name string) (config consumer.LeasedConfig, handler message.HandlerFunc, leased bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.wire()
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
	settings *Settings
	handle   message.HandlerFunc // without its Middleware
	// hasDeferred is known only if a consumer of the service does not defer.
	hasDeferred bool
	mayDefer    bool // its store can
}

// wireOne combines a consumer's handlers with its settings.
func (c *core) wireOne(sub *subscriber) (*wired, error) {
	settings, wrong := c.settingsOf(sub.name, sub.recovery)
	if settings.Key == nil {
		settings.Key = sub.key
	}
	d := &dispatcher{settings: *settings, scope: scope{of: c, outbox: settings.Outbox}}
	handle, orderingKey := d.handle, d.orderingKey
	if first := sub.handlers[0]; first.isRaw() {
		handle = func(msg *message.Message) error { return d.run(msg, first, reflect.ValueOf(msg)) }
		orderingKey = sentKey
		if settings.Key == nil {
			wrong = errors.Join(wrong, errors.New("its handler takes a *message.Message, which has no tags: Configure its Key"))
			settings.Key = consumer.NoMessages()
		}
	} else {
		wrong = errors.Join(wrong, d.route(&c.kinds, sub.handlers))
		d.install(&settings.Config)
		d.settings.Types, d.others = settings.Types, c.handledBeside(sub)
	}
	if settings.Defer.OrderingKey == nil {
		settings.Defer.OrderingKey = orderingKey
	}
	w := &wired{subscriber: sub, settings: settings, handle: func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg) }}
	settings.OuterCodePassesThrough = true // the router is the service's own, and has nothing before the consumer
	outlast(&settings.Config)
	w.mayDefer = has[store.Deferring](c.db.store)
	if err := w.unmet(c.db.store); err != nil {
		return w, within(about(sub.name), wrong, err)
	}
	protector, err := w.protector(c.db.store)
	if err == nil {
		_, err = w.deferring(protector, new(feed), nil)
	}
	return w, within(about(sub.name), wrong, reasons(err))
}

// handledBeside returns the names of the types that the other consumers of the service handle.
func (c *core) handledBeside(sub *subscriber) map[string]bool {
	names := make(map[string]bool)
	for _, other := range c.consumers {
		for _, one := range other.handlers {
			for _, name := range c.kinds.of(one.of).names() {
				names[name] = names[name] || other != sub
			}
		}
	}
	return names
}

// protector is a consumer of either kind.
type protector interface {
	consumer.Protector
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
	d.byName, d.logged = make(map[string]*route), make(map[string]bool)
	for _, one := range handlers {
		r := &route{one, known.of(one.of)}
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
		if d.byName[alias] == nil && len(by) == 1 && !slices.Contains(d.settings.Ignore, alias) { // an ambiguous one is dead-lettered
			d.byName[alias] = by[0]
		}
	}
	return errors.Join(wrong...)
}

// install makes the consumer ask the dispatcher.
func (d *dispatcher) install(config *consumer.Config) {
	config.Wants, config.Types = d.wants, make(map[string]string)
	for _, r := range d.routes {
		for _, alias := range r.aliases {
			config.Types[alias] = aliasOnly
		}
		config.Types[r.name] = keyOf(r.kind, config.Key != nil)
	}
	if config.Version == nil && slices.ContainsFunc(d.routes, func(r *route) bool { return r.version != nil }) {
		config.Version = d.version
	}
	if config.Key != nil { // it stays unwrapped, since consumer.New checks it
		config.Fingerprint = d.fingerprint // where what can't be decoded fails, before its key is claimed
		return
	}
	config.Key = typedKey{d.key}
	if config.Fingerprint != nil || slices.ContainsFunc(d.routes, func(r *route) bool { return len(r.same) > 0 }) {
		config.Fingerprint = d.fingerprint
	}
}

// decode returns no route for a message that is left to another deployment.
func (d *dispatcher) decode(msg *message.Message) (*route, reflect.Value, error) {
	r, err := d.choose(msg, d.typeOf(msg))
	if r == nil {
		return nil, reflect.Value{}, err
	}
	value, err := r.decode(msg.Payload)
	return r, value, err
}

// standIn is the key of a message that is left to another deployment. Its failures are counted under it, and its own key
// stays free.
func standIn(msg *message.Message) dedup.Key {
	return dedup.Key{Scope: "oncebox: no handler", ID: fmt.Sprintf("%x", sha256.Sum256([]byte(dedup.JoinParts(msg.UUID, string(msg.Payload)))))}
}

// typedKey tells a consumer that a deferred message may have had another key, such as standIn.
type typedKey struct{ consumer.KeyFunc }

func (typedKey) ReadsOnlyMessages() {}

// key makes the type a part of the intent.
//
// Invariant: claims are derived from it, so it never changes.
func (d *dispatcher) key(msg *message.Message) (dedup.Key, error) {
	r, value, err := d.decode(msg)
	if err != nil {
		return dedup.Key{}, err
	}
	if r == nil {
		return standIn(msg), nil
	}
	id, err := r.key(value)
	if r.tenant != nil {
		return dedup.Key{Scope: r.tenant(value), ID: dedup.JoinParts(r.name, id)}, err
	}
	return dedup.Key{Scope: r.name, ID: id}, err
}

func (d *dispatcher) fingerprint(msg *message.Message) (dedup.Fingerprint, error) {
	r, value, err := d.decode(msg)
	switch {
	case err != nil:
		return dedup.Fingerprint{}, err
	case r == nil && d.settings.Key != nil: // its failures would use up the key
		return dedup.Fingerprint{}, d.leftToOthers(msg)
	case r == nil:
		return dedup.Fingerprint{}, nil
	case d.settings.Fingerprint != nil:
		return d.settings.Fingerprint(msg)
	}
	return r.fingerprint(d.settings.Name, value)
}

func (d *dispatcher) handle(msg *message.Message) error {
	r, value, err := d.decode(msg)
	if err != nil { // middleware has changed it
		return dedup.Permanent(dedup.NoEffect(err))
	}
	if r == nil {
		return dedup.NoEffect(d.leftToOthers(msg))
	}
	return d.run(msg, r.handler, value)
}

func (d *dispatcher) leftToOthers(msg *message.Message) error {
	return fmt.Errorf("type %s has no handler here, but may have one in another deployment: finish the rollout, or Configure the type in Ignore", shown(d.typeOf(msg)))
}

func (d *dispatcher) run(msg *message.Message, h handler, value reflect.Value) error {
	inside := d.scope
	inside.message = msg
	return h.run(inside.in(msg.Context()), value)
}
