package msgtype

import (
	"bytes"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/msgtype/tags"
)

func (d typedKey) Sibling(msg *message.Message, number int) []byte {
	m := d.read(msg)
	if m.route == nil {
		return nil
	}
	value, _, err := m.route.decode(bytes.Clone(m.sent.Payload))
	if err != nil {
		return nil
	}
	key, entity := m.route.tagged.Key, tags.Paths(m.route.tagged.Order)
	if own := slices.DeleteFunc(slices.Clone(key), func(one tags.Field) bool { return slices.Contains(entity, one.Path) }); len(own) > 0 {
		key = own
	}
	if len(key) > 0 {
		vary(reflect.Indirect(key[len(key)-1].In(value)), number)
	}
	payload, _ := m.route.encode(value) // nil says that it has failed
	return payload
}

// vary keeps the form of a value, so that a UUID stays one.
func vary(field reflect.Value, number int) {
	switch {
	case !field.IsValid(), !field.CanSet():
	case field.Kind() == reflect.String:
		_, last := utf8.DecodeLastRuneInString(field.String())
		field.SetString(field.String()[:field.Len()-last] + strconv.Itoa(number))
	case field.CanInt():
		field.SetInt(field.Int() + int64(number))
	case field.CanUint():
		field.SetUint(field.Uint() + uint64(number)) //nolint:gosec // it is from 1 to 9
	case field.Type() == reflect.TypeFor[time.Time]():
		at, _ := field.Interface().(time.Time)
		field.Set(reflect.ValueOf(at.Add(time.Duration(number) * time.Second)))
	case field.Kind() == reflect.Array && field.Len() > 0:
		vary(field.Index(field.Len()-1), number)
	}
}
