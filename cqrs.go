package oncebox

import (
	"context"
	"errors"
	"reflect"
	"sync"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

// Events returns the OnHandle that protects all handlers of an event processor of Watermill's package cqrs:
//
//	cqrs.EventProcessorConfig{OnHandle: s.Events(), …}
//
// Each handler is a consumer of its name, with the key and fingerprint of its type, or those from [Service.Configure].
// Its context has the transaction, for postgres.TxFrom and [Publish]. Run the processor's router with [Service.Go].
//
// A processor shows its handlers only with their first message. If a type or a setting is wrong, that message is nacked
// with the reason, and is not counted.
func (s *Service[Tx]) Events() cqrs.EventProcessorOnHandleFn {
	hooked := s.hook()
	return func(p cqrs.EventProcessorOnHandleParams) error {
		return hooked.handle(called{p.Handler.HandlerName(), p.EventName, false}, p.Message, p.Event, func(by *consumer.Consumer) error { return by.HandleEvent(p) })
	}
}

// EventGroups is like [Service.Events], for an event group processor. Each group is a consumer of its name, and the same
// key in two types is two intents.
func (s *Service[Tx]) EventGroups() cqrs.EventGroupProcessorOnHandleFn {
	hooked := s.hook()
	return func(p cqrs.EventGroupProcessorOnHandleParams) error {
		return hooked.handle(called{p.GroupName, p.EventName, true}, p.Message, p.Event, func(by *consumer.Consumer) error { return by.HandleGroupEvent(p) })
	}
}

// Commands is like [Service.Events], for a command processor. Leave its AckCommandHandlingErrors off: it would also ack
// commands that have to be redelivered.
func (s *Service[Tx]) Commands() cqrs.CommandProcessorOnHandleFn {
	hooked := s.hook()
	return func(p cqrs.CommandProcessorOnHandleParams) error {
		return hooked.handle(called{p.Handler.HandlerName(), p.CommandName, false}, p.Message, p.Command, func(by *consumer.Consumer) error { return by.HandleCommand(p) })
	}
}

// hooks holds the consumers of all processors, so that two handlers of one name meet in one consumer, which refuses them.
type hooks struct {
	of *core

	mu     sync.Mutex
	byName map[string]*hookedConsumer
}

type hookedConsumer struct {
	*consumer.Consumer
	settings Settings // as the program has left them
	first    *kind    // the type that it was made for
	signed   sync.Map // has each called for which the contract is signed
}

func (c *core) hook() *hooks {
	c.add(func() error {
		if c.hooks == nil {
			c.hooks = &hooks{of: c, byName: make(map[string]*hookedConsumer)}
			if !store.HasTransactions(c.db.store) {
				return within("Events, EventGroups and Commands", noTransactions("add the handlers with HandleLeased"))
			}
		}
		return nil
	})
	return c.hooks
}

// decodedKey is the context key of what a processor has decoded.
type decodedKey struct{}

type typedValue struct {
	*kind
	value reflect.Value
}

// called is what a processor calls a handler or a group, and the type of its message.
type called struct {
	consumer, typ string
	group         bool
}

func (h *hooks) handle(as called, msg *message.Message, value any, protect func(*consumer.Consumer) error) error {
	name := as.consumer
	pointer, err := pointerTo(value)
	if err != nil {
		return within(about(name), err)
	}
	k := h.of.kinds.of(pointer.Type())
	by, err := h.consumerOf(msg.Context(), as, k)
	if err == nil {
		err = k.fitForHandler(&by.settings)
	}
	if err == nil && as.group {
		err = k.agreesOnTenant(by.first)
	}
	if err == nil && k.version != nil && by.settings.Mode != dedup.Observe && !has[store.Versioned](h.of.db.store) {
		err = within("Version", errNoVersions)
	}
	if err = within(about(name), err); err == nil {
		err = by.sign(msg.Context(), h.of.running.Load(), as, k)
	}
	if err != nil {
		deadline.Sleep(msg.Context(), consumer.DefaultNackDelay) // many subscribers redeliver at once
		return err
	}
	defer msg.SetContext(msg.Context())
	ctx := context.WithValue(msg.Context(), decodedKey{}, typedValue{k, pointer})
	msg.SetContext(scope{of: h.of, message: msg, outbox: by.settings.Outbox}.in(ctx))
	return protect(by.Consumer)
}

// sign signs the consumer's contract for a type, before the first message of that type.
func (c *hookedConsumer) sign(ctx context.Context, in *run, as called, k *kind) error {
	if _, done := c.signed.Load(as); done {
		return nil
	}
	_, err := in.sign(ctx, deployment{settings: &c.settings, terms: cqrsTerms(k, as, &c.settings), unlessLenient: k.hasVersions(&c.settings)})
	if err == nil {
		c.signed.Store(as, true)
	}
	return err
}

func (h *hooks) consumerOf(ctx context.Context, as called, first *kind) (*hookedConsumer, error) {
	name := as.consumer
	h.mu.Lock()
	defer h.mu.Unlock()
	if made := h.byName[name]; made != nil {
		return made, nil
	}
	running := h.of.running.Load()
	if running == nil {
		return nil, errors.New("the service is not running: start the processor's router with Service.Go")
	}
	settings, err := h.of.settingsOf(name, nil)
	if err != nil {
		return nil, err
	}
	if settings.Defer.OnDead == consumer.HoldKey {
		return nil, errors.New("Defer: a handler of package cqrs has a subscriber of the program's own, so the service can't hold its keys")
	}
	if h.of.subscriberOf(name) != nil || len(settings.Middleware) > 0 {
		return nil, errors.New("a handler of package cqrs takes no Middleware, and can't share its name with one that was added to the service")
	}
	if err := first.fitForHandler(settings); err != nil {
		return nil, err
	}
	made := &hookedConsumer{settings: *settings, first: first}
	settings.Types = cqrsTerms(first, as, settings).Keys
	keyByType(&settings.Config, has[store.Versioned](h.of.db.store))
	if err := running.keepLonger(ctx, &settings.Config, message.SubscribeTopicFromCtx(ctx)); err != nil {
		return nil, err
	}
	if made.Consumer, err = consumer.New(h.of.db.store, settings.Config); err != nil {
		return nil, err
	}
	h.byName[name] = made
	return made, nil
}

// keyByType takes the key, the version and the fingerprint from the decoded value, unless the program has set its own.
func keyByType(config *consumer.Config, versions bool) {
	name := config.Name
	if config.Key == nil {
		config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			found, _ := msg.Context().Value(decodedKey{}).(typedValue)
			id, err := found.key(found.value)
			if found.tenant != nil {
				return dedup.Key{Scope: found.tenant(found.value), ID: id}, err
			}
			return dedup.Key{Scope: dedup.Global, ID: id}, err
		})
	}
	if config.Version == nil && versions {
		config.Version = func(msg *message.Message) (entity string, version int64, err error) {
			var said versioned
			if found, _ := msg.Context().Value(decodedKey{}).(typedValue); found.version != nil {
				said, err = found.version(found.value)
				said.entity = found.ofTenant(found.value, said.entity)
			}
			return said.entity, said.version, err
		}
	}
	if config.Fingerprint == nil {
		config.Fingerprint = func(msg *message.Message) (dedup.Fingerprint, error) {
			found, _ := msg.Context().Value(decodedKey{}).(typedValue)
			return found.fingerprint(name, found.value)
		}
	}
}
