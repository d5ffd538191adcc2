package saga

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/store"
)

// errData says that data can't be read or written. No retry can help, but another version of the
// program can.
var errData = errors.New("data of the saga")

// edit lets f change data. Untouched values keep their stored form, even if T has no field for them or would round
// them, like a 64-bit number in a field of type any.
func edit[T any](data []byte, f func(typed *T) error) ([]byte, error) {
	var typed T
	if err := decode(data, &typed); err != nil {
		return nil, err
	}
	before, incomplete := encode(typed) // a field may have to be set by this step
	if err := f(&typed); err != nil {
		return nil, err
	}
	after, err := encode(typed)
	if err != nil || incomplete != nil {
		return after, err
	}
	return fit(merge(data, before, after))
}

// merge applies the difference between before and after to stored. Both are encodings of the typed value.
func merge(stored, before, after json.RawMessage) json.RawMessage {
	if bytes.Equal(before, after) {
		return stored
	}
	var merged any = after
	if kept, was, now, are := each[map[string]json.RawMessage](stored, before, after); are {
		merged = mergeMembers(kept, was, now)
	} else if kept, was, now, are := each[[]json.RawMessage](stored, before, after); are && len(kept) == len(was) {
		merged = mergeItems(kept, was, now)
	}
	written, _ := json.Marshal(merged) // valid JSON always encodes
	return written
}

// each decodes three objects or three lists.
func each[T any](stored, before, after json.RawMessage) (kept, was, now T, are bool) {
	for raw, into := range map[*json.RawMessage]*T{&stored: &kept, &before: &was, &after: &now} {
		if bytes.Equal(*raw, []byte("null")) || json.Unmarshal(*raw, into) != nil {
			return kept, was, now, false
		}
	}
	return kept, was, now, true
}

func mergeMembers(stored, before, after map[string]json.RawMessage) map[string]json.RawMessage {
	merged := make(map[string]json.RawMessage, len(after))
	fields := maps.Clone(before) // those that are empty may be left out of either
	maps.Copy(fields, after)
	for name, value := range stored {
		known, is := name, fields[name] != nil
		for other := range fields { // as encoding/json finds the field for a name
			if !is && stored[other] == nil && strings.EqualFold(name, other) {
				known, is = other, true
			}
		}
		if !is {
			merged[name] = value // the type has no field for it
		} else if after[known] != nil {
			merged[known] = merge(value, before[known], after[known])
		}
	}
	for name, value := range after {
		if merged[name] == nil {
			merged[name] = value
		}
	}
	return merged
}

// mergeItems matches list items by content, so that moved items keep their stored form. If the length is unchanged, a
// new item at the index of one that has disappeared counts as an edit of it.
func mergeItems(stored, before, after []json.RawMessage) []json.RawMessage {
	find := func(item json.RawMessage, in []json.RawMessage) int {
		return slices.IndexFunc(in, func(other json.RawMessage) bool { return bytes.Equal(other, item) })
	}
	merged := slices.Clone(after)
	for i, item := range after {
		if i < len(before) && bytes.Equal(before[i], item) {
			merged[i] = stored[i]
		} else if at := find(item, before); at >= 0 {
			merged[i] = stored[at]
		} else if len(before) == len(after) && find(before[i], after) < 0 {
			merged[i] = merge(stored[i], before[i], item)
		}
	}
	return merged
}

// Errors from package json may contain values, so only their types are reported.

func decode(data []byte, into any) error {
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%w: can't be decoded into %T: %T", errData, into, err)
	}
	return nil
}

func encode(typed any) ([]byte, error) {
	data, err := json.Marshal(typed)
	if err != nil {
		return nil, fmt.Errorf("%w: %T can't be encoded: %T", errData, typed, err)
	}
	if bytes.Contains(data, []byte(`\ufffd`)) { // package json's replacement for invalid UTF-8
		if place, is := notText(reflect.ValueOf(typed)); is {
			return nil, fmt.Errorf("%w: %T%s is not valid UTF-8, and would not come back as it is: make it a []byte", errData, typed, place)
		}
	}
	return fit(data)
}

// fit returns an error if data can't be stored.
func fit(data []byte) ([]byte, error) {
	switch {
	case !utf8.Valid(data):
		return nil, fmt.Errorf("%w: they are no UTF-8 in JSON", errData)
	case len(data) > store.MaxSagaDataBytes:
		return nil, fmt.Errorf("%w: %d bytes in JSON, more than %d", errData, len(data), store.MaxSagaDataBytes)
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
