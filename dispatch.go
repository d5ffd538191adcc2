package oncebox

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
)

// dispatcher leads the messages of one consumer to the handlers of their types. It keeps nothing of a message: each
// step decodes it again, so that no run sees what an earlier one has changed.
type dispatcher struct {
	settings Settings // as the program has left them
	scope    scope
	routes   []*route
	byName   map[string]*route
	byLetter map[string]*route // by the letters and digits of each name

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
		return all[i].settings.LeasedConfig, all[i].handle, all[i].recovery != nil, nil
	}
	return config, nil, false, cmp.Or(err, fmt.Errorf("%s: the service has no handler of that name%s", about(name), s.suggest(name)))
}

// wired is a consumer that is ready to be built.
type wired struct {
	*subscriber
	settings *Settings
	handle   message.HandlerFunc
}

// wireOne combines a consumer's handlers with its settings.
func (c *core) wireOne(sub *subscriber) (*wired, error) {
	settings, wrong := c.settingsOf(sub.name, sub.recovery)
	if settings.Key == nil {
		settings.Key = sub.key
	}
	d := &dispatcher{settings: *settings, scope: scope{of: c, outbox: settings.Outbox}}
	handle := d.handle
	if first := sub.handlers[0]; first.isRaw() {
		handle = func(msg *message.Message) error { return d.run(msg, first, reflect.ValueOf(msg)) }
		if settings.Key == nil {
			wrong = errors.Join(wrong, errors.New("its handler takes a *message.Message, which has no tags: Configure its Key"))
			settings.Key = consumer.NoMessages()
		}
	} else {
		wrong = errors.Join(wrong, d.route(&c.kinds, sub.handlers))
		d.install(&settings.Config)
	}
	w := &wired{sub, settings, func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg) }}
	for _, around := range slices.Backward(settings.Middleware) {
		w.handle = around(w.handle)
	}
	settings.OuterCodePassesThrough = true // the router is the service's own, and has nothing before the consumer
	outlast(&settings.Config)
	_, err := w.protector(c.db.store)
	return w, within(about(sub.name), wrong, reasons(err))
}

// protector builds the consumer.
func (w *wired) protector(st Store) (consumer.Protector, error) {
	if w.recovery != nil {
		return consumer.NewLeased(st, w.settings.LeasedConfig)
	}
	return consumer.New(st, w.settings.Config)
}

func (d *dispatcher) route(known *kinds, handlers []handler) error {
	var wrong []error
	d.byName, d.byLetter, d.logged = make(map[string]*route), make(map[string]*route), make(map[string]bool)
	for _, one := range handlers {
		r := &route{one, known.of(one.of)}
		d.routes, wrong = append(d.routes, r), append(wrong, r.fitForHandler(&d.settings))
		if other := d.byName[r.name]; other != nil {
			wrong = append(wrong, fmt.Errorf("types %v and %v are both named %q: Describe each with a Name of its own", other.kind.of, r.kind.of, r.name))
		}
		if slices.Contains(d.settings.Ignore, r.name) {
			wrong = append(wrong, fmt.Errorf("Ignore: %q has a handler", r.name))
		}
		d.byName[r.name], d.byLetter[letters(r.name)] = r, r
	}
	claimed := make(map[string][]*route)
	for _, r := range d.routes {
		for _, alias := range slices.Compact(slices.Sorted(slices.Values(r.aliases))) {
			claimed[alias], d.byLetter[letters(alias)] = append(claimed[alias], r), r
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
	config.Wants, config.Types = d.wants, nil
	if config.Key != nil { // what can't be decoded fails in the fingerprint, before its key is claimed
		config.Fingerprint = d.fingerprint
		return
	}
	config.Key = consumer.KeyFunc(d.key)
	for _, r := range d.routes {
		config.Types = append(config.Types, r.name)
	}
	if config.Fingerprint == nil && slices.ContainsFunc(d.routes, func(r *route) bool { return len(r.same) > 0 }) {
		config.Fingerprint = d.fingerprint
	}
}

// typeMetadata is where producers put the name of a type: Watermill's package cqrs, the bindings of CloudEvents, a
// webhook endpoint, and AMQP.
var typeMetadata = []string{nameMetadata, "ce_type", "ce-type", "cloudEvents:type", "cloudEvents_type", webhook.HeaderType, "amqp_type"}

const nameMetadata = "name"

func (d *dispatcher) typeOf(msg *message.Message) string {
	if d.settings.TypeOf != nil {
		return d.settings.TypeOf(msg)
	}
	for _, name := range typeMetadata {
		if found := msg.Metadata[name]; found != "" {
			return found
		}
	}
	return ""
}

// choose returns the route of a message. It returns neither a route nor an error for one that is certain to be for
// others.
func (d *dispatcher) choose(name string) (*route, error) {
	switch r := d.byName[name]; {
	case r != nil:
		return r, nil
	case slices.Contains(d.settings.Ignore, name):
		return nil, nil
	case name == "" && len(d.routes) == 1:
		return d.routes[0], nil
	case name == "":
		return nil, errors.New(`message names no type, and the consumer has several: send the type as the metadata "name", or Configure a TypeOf`)
	}
	if like := d.resembled(name); like != nil {
		return nil, fmt.Errorf("type %s resembles %q: if it is that, Describe it with this name among its Aliases; if not, Configure it in Ignore", shown(name), like.name)
	}
	return nil, nil
}

// longestType bounds the work for a name that a producer has chosen.
const longestType = 1024

// resembled returns the route whose name equals the end of this one, apart from case and punctuation.
func (d *dispatcher) resembled(name string) *route {
	for name = name[max(0, len(name)-longestType):]; ; {
		if r := d.byLetter[letters(name)]; r != nil {
			return r
		}
		cut := strings.IndexAny(name, "./:+")
		if cut < 0 {
			return nil
		}
		name = name[cut+1:]
	}
}

func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

var plainType = regexp.MustCompile(`^[\w.:/+*-]{1,100}$`)

// shown quotes the name of a type, unless it looks like something else.
func shown(name string) string {
	if plainType.MatchString(name) {
		return fmt.Sprintf("%q", name)
	}
	return fmt.Sprintf("(a name of %d bytes)", len(name))
}

// mostLogged is how many types without a handler each consumer logs.
const mostLogged = 20

func (d *dispatcher) wants(msg *message.Message) bool {
	name := d.typeOf(msg)
	if r, err := d.choose(name); r != nil || err != nil {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if name := shown(name); !d.logged[name] && len(d.logged) < mostLogged && !slices.Contains(d.settings.Ignore, d.typeOf(msg)) {
		d.logged[name] = true
		d.settings.Logger.LogAttrs(msg.Context(), slog.LevelWarn, "messages of a type without a handler are acked", slog.String("consumer", d.settings.Name),
			slog.String("type", strings.Trim(name, `"`)), slog.Any("handled", slices.Sorted(maps.Keys(d.byName))),
			slog.String("next", "if that is right, Configure the type in Ignore; if not, add a handler, or Describe a type with this Name"))
	}
	return false
}

func (d *dispatcher) decode(msg *message.Message) (*route, reflect.Value, error) {
	r, err := d.choose(d.typeOf(msg))
	if r == nil {
		return nil, reflect.Value{}, cmp.Or(err, errors.New("its type has changed since it arrived"))
	}
	value, err := r.decode(msg.Payload)
	return r, value, err
}

// key makes the type a part of the intent.
//
// Invariant: claims are derived from it, so it never changes.
func (d *dispatcher) key(msg *message.Message) (dedup.Key, error) {
	r, value, err := d.decode(msg)
	if err != nil {
		return dedup.Key{}, err
	}
	id, err := r.key(value)
	return dedup.Key{Scope: r.name, ID: id}, err
}

func (d *dispatcher) fingerprint(msg *message.Message) (dedup.Fingerprint, error) {
	r, value, err := d.decode(msg)
	switch {
	case err != nil:
		return dedup.Fingerprint{}, err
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
	return d.run(msg, r.handler, value)
}

func (d *dispatcher) run(msg *message.Message, h handler, value reflect.Value) error {
	inside := d.scope
	inside.message = msg
	return h.run(inside.in(msg.Context()), value)
}
