package saga

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"unicode/utf8"
)

// errData says that data can't be read or written. No retry can help, but another version of the
// program can.
var errData = errors.New("data of the saga")

// edit lets f change data, which may grow to maxBytes. Untouched values keep their stored form, even if T has no field
// for them or would round them, like a 64-bit number in a field of type any.
func edit[T any](data []byte, maxBytes int, f func(typed *T) error) ([]byte, error) {
	var typed T
	if err := decode(data, &typed); err != nil {
		return nil, err
	}
	before, incomplete := encode(typed, math.MaxInt) // a field may have to be set by this step
	if err := f(&typed); err != nil {
		return nil, err
	}
	after, err := encode(typed, maxBytes)
	if err != nil || incomplete != nil {
		return after, err
	}
	return fit(merge(data, before, after), maxBytes)
}

// Errors from package json may contain values, so only their types are reported.

func decode(data []byte, into any) error {
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%w: can't be decoded into %T: %T", errData, into, err)
	}
	return nil
}

func encode(typed any, maxBytes int) ([]byte, error) {
	data, err := json.Marshal(typed)
	if err != nil {
		return nil, fmt.Errorf("%w: %T can't be encoded: %T", errData, typed, err)
	}
	// Package json replaces invalid UTF-8 with U+FFFD. A MarshalJSON may have escaped it.
	if bytes.Contains(data, []byte(`\ufffd`)) || bytes.ContainsRune(data, utf8.RuneError) {
		if place, is := notText(reflect.ValueOf(typed)); is {
			return nil, fmt.Errorf("%w: %T%s is not valid UTF-8, and would not come back as it is: make it a []byte", errData, typed, place)
		}
	}
	return fit(data, maxBytes)
}

// fit returns an error if data can't be stored.
func fit(data []byte, maxBytes int) ([]byte, error) {
	switch {
	case !utf8.Valid(data):
		return nil, fmt.Errorf("%w: they are no UTF-8 in JSON", errData)
	case len(data) > maxBytes:
		return nil, fmt.Errorf("%w: %d bytes in JSON, more than %d: raise Definition.MaxDataBytes", errData, len(data), maxBytes)
	}
	return data, nil
}

// notText finds a string that is not valid UTF-8, and where it is.
func notText(v reflect.Value) (place string, is bool) {
	switch v.Kind() {
	case reflect.String:
		return "", !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return notText(v.Elem()) // Elem of nil is the zero Value
	case reflect.Struct:
		for i := range v.NumField() {
			if place, is := notText(v.Field(i)); is {
				return "." + v.Type().Field(i).Name + place, true
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if place, is := notText(v.Index(i)); is {
				return "[]" + place, true
			}
		}
	case reflect.Map:
		for _, name := range v.MapKeys() {
			if _, is := notText(name); is {
				return " has a key that", true
			}
			if place, is := notText(v.MapIndex(name)); is {
				return "[]" + place, true
			}
		}
	}
	return "", false
}
