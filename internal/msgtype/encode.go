package msgtype

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/outbox"
)

// Encode returns a value as a message without an ID; see oncebox.Service.Encode.
func (all *Registry) Encode(value any) (*message.Message, error) {
	pointer, err := PointerTo(value)
	if err != nil {
		return nil, err
	}
	switch value := value.(type) {
	case *message.Message:
		return value, nil
	case []byte:
		return message.NewMessage("", value), nil
	case json.RawMessage:
		return message.NewMessage("", []byte(value)), nil
	case outbox.Message, *outbox.Message:
		return nil, errors.New("pass its payload as the value, and set the rest in an edit")
	}
	k := all.Of(pointer.Type())
	if k.wrong != nil {
		return nil, k.wrong
	}
	payload, err := k.encode(pointer)
	if err != nil {
		return nil, err
	}
	msg := message.NewMessage("", payload)
	if k.name != "" {
		msg.Metadata.Set(NameMetadata, k.name)
	}
	if found, borrows := all.borrowed.Load(k.of); borrows {
		k, _ = found.(*Type)
	}
	order := k.order
	if order == nil {
		order = k.key
	}
	if order == nil {
		return msg, nil
	}
	key, err := k.inTenant(order)(pointer)
	if err != nil {
		return nil, fmt.Errorf("ordering key: %w", err)
	}
	if key != "" {
		msg.Metadata.Set(outbox.MetadataKey, sendable(key))
	}
	return msg, nil
}

// KeyOf returns the key of a message that Encode has made, or "" if its type has none.
func (all *Registry) KeyOf(published outbox.Message) (key string) {
	for _, one := range all.known.Range {
		if k, _ := one.(*Type); k.key != nil && k.name == published.Headers[NameMetadata] {
			if value, err := k.decodeOwn(published.Payload); err == nil {
				key, _ = k.inTenant(k.key)(value) // Encode has refused a message without it
				return key
			}
		}
	}
	return ""
}

// MayLackTenant reports whether an ordering key has no tenant, although some type has one.
func (all *Registry) MayLackTenant(orderingKey string) bool {
	if withTenant.MatchString(orderingKey) {
		return false
	}
	for _, one := range all.known.Range {
		if k, _ := one.(*Type); k.tenant != nil {
			return true
		}
	}
	return false
}

// IsStill reports whether a value that a handler may have changed is the one that was decoded into a pointer, and not that of another
// message. With ownKey, two messages may have the same key fields. Where it can't tell, it reports false.
func (all *Registry) IsStill(value any, decoded reflect.Value, ownKey bool) bool {
	if now := reflect.ValueOf(value); now.Kind() == reflect.Pointer {
		return now.Pointer() == decoded.Pointer()
	}
	if reflect.DeepEqual(value, decoded.Elem().Interface()) {
		return true
	}
	k := all.Of(decoded.Type())
	now, err := PointerTo(value)
	if ownKey || k.key == nil || err != nil {
		return false
	}
	key := k.inTenant(k.key)
	is, err := key(now)
	was, _ := key(decoded)
	return err == nil && is == was
}
