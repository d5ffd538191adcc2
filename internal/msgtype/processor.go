package msgtype

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
	"github.com/oncebox/oncebox/internal/unavailable"
)

// Processor reads the messages of one handler or group of package cqrs before its processor does, with the same marshaler. It gives them the
// claims that the processor's hooks would. It is a [decoded.Keyer].
type Processor struct {
	// Hook says which kind of processor it is.
	Hook      engine.Hook
	Marshaler cqrs.CommandEventMarshaler
	// Samples has a pointer to a value of each type that is handled.
	Samples []any
	// AcksUnknown means that the processor acks the messages of other types.
	AcksUnknown bool

	settings Settings // as the program has left them
	key      consumer.Keyer
	byName   map[string]*Type
}

// Types returns those of the samples.
func (p *Processor) Types(known *Registry) (types []*Type) {
	for _, sample := range p.Samples {
		types = append(types, known.Of(reflect.TypeOf(sample)))
	}
	return types
}

// Install completes the configuration of the consumer, and returns its terms without a place. versions means that the store has them.
func (p *Processor) Install(known *Registry, settings Settings, config *consumer.Config, versions bool) (contract.Terms, error) {
	p.settings, p.byName = settings, make(map[string]*Type)
	terms, types := contract.Terms{Keys: make(map[string]string), Types: make(map[string]contract.Type)}, p.Types(known)
	var wrong []error
	for i, typ := range types {
		name := p.Marshaler.Name(p.Samples[i])
		p.byName[name] = typ
		wrong = append(wrong, typ.FitForHandler(&settings), typ.AgreesOnTenant(types[0]), typ.CheckVersions(&settings))
		if typ.IsVersioned() && !versions {
			wrong = append(wrong, fmt.Errorf("type %v has a version, and the store has none (store.Versioned)", typ.of))
		}
		if types[0].StatesOrder() != typ.StatesOrder() && settings.Defer.OrderingKey == nil && !settings.Unordered {
			wrong = append(wrong, fmt.Errorf(`only one of the types %v and %v has an order, so their messages would pass each other: tag both with once:"order", `+
				`or Configure Unordered`, types[0].of, typ.of))
		}
		own := typ.CQRSTerms(name, p.Hook == engine.GroupHook, &settings)
		described := own.Types[name]
		described.Order = typ.termsUnder(&settings).Order
		terms.Types[name] = described
		maps.Copy(terms.Keys, own.Keys)
	}
	KeyByType(config, versions)
	p.key, config.Key = config.Key, p
	return terms, errors.Join(wrong...)
}

// decode returns the type of a message and a pointer to its value. The type is nil if it has no handler.
func (p *Processor) decode(msg *message.Message) (*Type, reflect.Value, error) {
	typ := p.byName[p.Marshaler.NameFromMessage(msg)]
	if typ == nil {
		return nil, reflect.Value{}, nil
	}
	value := reflect.New(typ.of)
	switch err := p.Marshaler.Unmarshal(msg, value.Interface()); { // its error may quote the payload
	case unavailable.IsOutage(err):
		return typ, value, dedup.NotNow(fmt.Errorf("the marshaler has an outage with a message of type %v", typ.of))
	case err != nil:
		return typ, value, fmt.Errorf("the marshaler can't decode it as %v (%T)", typ.of, err)
	}
	return typ, value, nil
}

// OrderingKey returns what a message's type says about its order, or else the key that it was sent with.
func (p *Processor) OrderingKey(msg *message.Message) string {
	if typ := p.byName[p.Marshaler.NameFromMessage(msg)]; typ == nil || typ.order == nil {
		return sendable(headers.OrderingKey(msg.Metadata))
	}
	typ, value, err := p.decode(msg)
	return typ.orderBy(typ.order, msg, value, err)
}

// Identifier returns the function that reads a message's identity; see [decoded.Keyer].
func (p *Processor) Identifier(given decoded.Functions) func(*message.Message, *engine.Identity) error {
	return func(msg *message.Message, id *engine.Identity) error {
		id.Hook, id.Type = p.Hook, p.Marshaler.NameFromMessage(msg)
		typ, value, err := p.decode(msg)
		switch {
		case err != nil:
			return err
		case typ == nil && (p.AcksUnknown || slices.Contains(p.settings.Ignore, id.Type) || slices.Contains(p.settings.Ignore, "*")):
			return engine.ErrUnwanted
		case typ == nil:
			return &engine.UnhandledError{Type: id.Type, Reason: "its type has no handler: add one and redrive this letter, or Configure the type in Ignore"}
		}
		defer msg.SetContext(msg.Context())
		msg.SetContext(typ.WithValue(msg.Context(), value))
		if id.Kept.ID != "" {
			id.Key = id.Kept
		} else if err := id.SetKey(p.key.Key(msg)); err != nil {
			return err
		}
		if id.Fingerprint, err = given.Fingerprint(msg); err != nil {
			return fmt.Errorf("fingerprint: %w", err)
		}
		if given.Version != nil {
			id.SetVersion(given.Version(msg))
		}
		return nil
	}
}

// Key returns that of a message; see [decoded.Keyer].
func (p *Processor) Key(msg *message.Message) (dedup.Key, error) {
	var id engine.Identity
	err := p.Identifier(decoded.Functions{Fingerprint: func(*message.Message) (dedup.Fingerprint, error) { return dedup.Fingerprint{}, nil }})(msg, &id)
	return id.Key, err
}

// Own returns the key that the program has set, or nil.
func (p *Processor) Own() decoded.OwnKey { return p.settings.Key }

// BatchHandler returns nil, since a processor's handlers take single messages.
func (*Processor) BatchHandler() func(context.Context, []*message.Message) error { return nil }

// Sibling returns nil, since only the marshaler knows the form of a payload.
func (*Processor) Sibling(*message.Message, int) []byte { return nil }
