package msgtype

import (
	"context"
	"reflect"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/engine"
)

// A processor of Watermill's package cqrs decodes its messages itself, so its consumers have no dispatcher.

// CQRSTerms returns the terms of a consumer of package cqrs, as far as one of its types shows them. Its claims have the
// marshaler's name of a type. It defers nothing, so neither a new fingerprint nor a new order strands a message.
// name is that of the type in messages, and inGroup means that the consumer is a group of handlers.
func (k *Type) CQRSTerms(name string, inGroup bool, set *Settings) contract.Terms {
	own := set.Key != nil
	keys := map[string]string{"": contract.CQRSKey, contract.OfCQRS: "that of its type" + k.within()}
	if own {
		keys = map[string]string{"": contract.OwnKey, contract.OfCQRS: keyOf(k, own)}
	}
	switch {
	case !inGroup && !own:
		keys[name] = k.keyedBy
	case name == k.of.String():
		keys[contract.ByMarshaler] = "made with the name of its package"
	case name == k.of.Name():
		keys[contract.ByMarshaler] = "made without the name of its package, by the marshaler's GenerateName"
	}
	whole := k.termsUnder(set)
	typ := contract.Type{Names: []string{name}, Version: whole.Version, Entity: whole.Entity}
	if inGroup {
		typ.Key = keyOf(k, own)
	}
	return contract.Terms{Keys: keys, Types: map[string]contract.Type{name: typ}}
}

// decodedKey is a context key because the released hooks of package consumer give their key function nothing but the message.
type decodedKey struct{}

type typedValue struct {
	*Type
	value reflect.Value
}

// WithValue returns the context of a message from which a processor has decoded value, which is a pointer to this type.
func (k *Type) WithValue(ctx context.Context, value reflect.Value) context.Context {
	return context.WithValue(ctx, decodedKey{}, typedValue{k, value})
}

// KeyByType takes the key, the version and the fingerprint from the value of [Type.WithValue], unless the program has set its
// own. versions means that the store has them.
func KeyByType(config *consumer.Config, versions bool) {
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
		settings := &Settings{Config: *config}
		config.NoFingerprint = false
		config.Fingerprint = func(msg *message.Message) (dedup.Fingerprint, error) {
			found, _ := msg.Context().Value(decodedKey{}).(typedValue)
			if found.digestsPayload(settings) {
				return engine.PayloadFingerprint(msg.Payload), nil
			}
			return found.fingerprint(name, found.value)
		}
	}
}
