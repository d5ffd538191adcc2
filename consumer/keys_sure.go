package consumer

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
)

// Decoding into the user's type can make two intents look equal: a missing field becomes zero, and a number
// may lose its last digits. Only pick knows which fields it reads, so BusinessKey calls it again with other
// values in the suspect fields. If the key changes, it depends on them.

// sure returns an error if the picked key may collide with that of another intent.
func sure[T any, K comparable](payload []byte, body T, pick func(T) K, picked K) (err error) {
	defer func() {
		if recover() != nil { // pick did not panic on the real values
			err = errors.New("business key: depends on a field that is missing, or on a number that float64 can't hold")
		}
	}()
	if key := reflect.ValueOf(picked); key.Kind() == reflect.Struct && zeroPart(key, reflect.Value{}) != "" {
		var filled T
		_ = json.Unmarshal(payload, &filled) // allocates the pointers and slices that the next decode reuses
		each(reflect.ValueOf(&filled).Elem(), false, fill)
		if err := json.Unmarshal(payload, &filled); err != nil {
			return fmt.Errorf("business key: payload does not fit %T", body)
		}
		if part := zeroPart(key, reflect.ValueOf(pick(filled))); part != "" {
			return fmt.Errorf("business key: %s of %T is missing or null; if that has a meaning, make the field of %T a pointer and give it one", part, picked, body)
		}
	}
	if hasLongNumber(payload) && each(reflect.ValueOf(&body).Elem(), false, nextFloat) && pick(body) != picked {
		return fmt.Errorf("business key: depends on a number that has more digits than a float64: let its field of %T be an int64, or a json.Number", body)
	}
	return nil
}

// zeroPart names the first field that is zero in key and, if other is valid, nonzero in other.
func zeroPart(key, other reflect.Value) string {
	for i := range key.NumField() {
		part, there := key.Field(i), reflect.Value{}
		if other.IsValid() {
			there = other.Field(i)
		}
		if part.Kind() == reflect.Struct {
			if name := zeroPart(part, there); name != "" {
				return key.Type().Field(i).Name + "." + name
			}
		} else if part.IsZero() && (!there.IsValid() || !there.IsZero()) {
			return key.Type().Field(i).Name
		}
	}
	return ""
}

// each applies alter to all scalars of a decoded value, and reports whether any changed. inner is true
// inside a type that decodes itself, whose references may be shared and are not followed.
func each(v reflect.Value, inner bool, alter func(scalar reflect.Value) bool) (altered bool) {
	methods := reflect.PointerTo(v.Type())
	inner = inner || methods.Implements(reflect.TypeFor[json.Unmarshaler]()) || methods.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
	if inner && slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, v.Kind()) {
		return false
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			embedded := v.Type().Field(i).Anonymous && v.Field(i).Kind() == reflect.Struct // its fields may be exported if it is not
			altered = (v.Field(i).CanSet() || embedded) && each(v.Field(i), inner, alter) || altered
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			altered = each(v.Index(i), inner, alter) || altered
		}
	case reflect.Pointer:
		return !v.IsNil() && each(v.Elem(), inner, alter)
	case reflect.Interface:
		if !v.IsNil() {
			held := reflect.New(v.Elem().Type()).Elem()
			held.Set(v.Elem())
			altered = each(held, inner, alter)
			v.Set(held)
		}
	case reflect.Map:
		for _, name := range v.MapKeys() {
			held := reflect.New(v.Type().Elem()).Elem()
			held.Set(v.MapIndex(name))
			altered = each(held, inner, alter) || altered
			v.SetMapIndex(name, held)
		}
	default:
		return alter(v)
	}
	return altered
}

// fill sets a scalar to a nonzero value.
func fill(scalar reflect.Value) bool {
	switch {
	case scalar.Kind() == reflect.String:
		scalar.SetString("1")
	case scalar.Kind() == reflect.Bool:
		scalar.SetBool(true)
	case scalar.CanInt():
		scalar.SetInt(1)
	case scalar.CanUint():
		scalar.SetUint(1)
	case scalar.CanFloat():
		scalar.SetFloat(1)
	}
	return true
}

// nextFloat changes a number that several integers are decoded to.
func nextFloat(scalar reflect.Value) bool {
	if scalar.Kind() != reflect.Float64 || math.Abs(scalar.Float()) < 1<<53 {
		return false
	}
	scalar.SetFloat(math.Nextafter(scalar.Float(), 0))
	return true
}

// hasLongNumber reports whether payload has a run of digits that a float64 may not hold exactly.
func hasLongNumber(payload []byte) bool {
	digits := 0
	for _, c := range payload {
		if digits++; c < '0' || c > '9' {
			digits = 0
		}
		if digits == len("9007199254740993") {
			return true
		}
	}
	return false
}
