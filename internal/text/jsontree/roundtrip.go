package jsontree

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"
)

// These checks find the parts of a value that would not come back from JSON as they went in. Their errors name a field, and
// never a value. A field with the tag `json:"-"` is left out on purpose, and does not count.

// CheckRoundTripOfType returns an error if t has a field that no JSON can be decoded into.
func CheckRoundTripOfType(t reflect.Type) error {
	if place, found := undecodable(t, make(map[reflect.Type]bool)); found {
		return fmt.Errorf(`%v%s can't be read back from JSON: give it a concrete type such as string, or tag it json:"-"`, t, place)
	}
	return nil
}

func undecodable(t reflect.Type, seen map[reflect.Type]bool) (place string, found bool) {
	if seen[t] || decodesItself(t) {
		return "", false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Interface:
		return "", t.NumMethod() > 0
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128:
		return "", true
	case reflect.Pointer:
		return undecodable(t.Elem(), seen)
	case reflect.Slice, reflect.Array, reflect.Map:
		place, found = undecodable(t.Elem(), seen)
		return "[]" + place, found
	case reflect.Struct:
		for field := range t.Fields() {
			if isLeftOut(field) || !isEncoded(field) {
				continue
			}
			if place, found := undecodable(field.Type, seen); found {
				return "." + field.Name + place, true
			}
		}
	}
	return "", false
}

// CheckRoundTrip returns an error unless decoding encoded gives value again. A number in an `any` may come back as a float64 of the same value.
func CheckRoundTrip[T any](value T, encoded []byte) error {
	var decoded T
	failure := json.Unmarshal(encoded, &decoded)
	place, why := comparison{failed: failure != nil}.loss(reflect.ValueOf(&value).Elem(), reflect.ValueOf(&decoded).Elem())
	switch {
	case why != "":
		return fmt.Errorf("%v%s would not come back from JSON as it is: %s", reflect.TypeFor[T](), place, why)
	case failure != nil: // its text may quote a value
		return fmt.Errorf("%v can't be read back from JSON: %T", reflect.TypeFor[T](), failure)
	}
	return nil
}

// comparison compares a value with its decoded copy. failed means that the decoder has returned an error.
type comparison struct{ failed bool }

const differs = `give it a type that JSON keeps, or tag it json:"-"`

// loss returns where the two differ and what to change, or two empty texts.
func (c comparison) loss(sent, back reflect.Value) (place, why string) {
	switch kind := sent.Kind(); {
	case decodesItself(sent.Type()): // only that type knows which of its values are equal
		if c.failed && sent.CanInterface() && json.Unmarshal(encode(sent), reflect.New(sent.Type()).Interface()) != nil {
			return "", "its type can't decode what it encodes"
		}
		return lossBesideEmbedded(sent, back)
	case kind == reflect.Interface:
		if !sent.IsNil() && (!isPlain(sent.Elem()) || !bytes.Equal(encode(sent), encode(back))) {
			return "", "an interface keeps only valid texts, booleans, numbers that fit a float64, and lists and maps of those"
		}
	case kind == reflect.Pointer && !sent.IsNil():
		if back.IsNil() {
			back = reflect.New(sent.Type().Elem())
		}
		return c.loss(sent.Elem(), back.Elem())
	case kind == reflect.Struct:
		return c.lossInFields(sent, back)
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		return c.lossInElements(sent, back)
	case kind == reflect.String && !utf8.ValidString(sent.String()):
		return "", "it is not valid UTF-8, so make it a []byte"
	case !sent.IsZero() && (!sent.Comparable() || !sent.Equal(back)):
		return "", differs
	}
	return "", ""
}

// lossBesideEmbedded finds a field that has come back empty in a struct which embeds a type that decodes itself, such as
// time.Time. Go promotes that type's methods, so JSON has nothing of the other fields.
func lossBesideEmbedded(sent, back reflect.Value) (place, why string) {
	if sent.Kind() != reflect.Struct {
		return "", ""
	}
	fields := slices.Collect(sent.Type().Fields())
	embedded := slices.IndexFunc(fields, func(field reflect.StructField) bool {
		return field.Anonymous && (decodesItself(field.Type) || field.Type.Kind() == reflect.Pointer && decodesItself(field.Type.Elem()))
	})
	for i, field := range fields {
		if embedded >= 0 && i != embedded && !isLeftOut(field) && !sent.Field(i).IsZero() && back.Field(i).IsZero() {
			return "." + field.Name, "JSON has only the embedded " + fields[embedded].Name + ", so give that a field name"
		}
	}
	return "", ""
}

func (c comparison) lossInFields(sent, back reflect.Value) (place, why string) {
	for field, value := range sent.Fields() {
		switch {
		case isLeftOut(field), value.IsZero():
		case !isEncoded(field):
			return "." + field.Name, `export it, or tag it json:"-"`
		default:
			if place, why := c.loss(value, back.Field(field.Index[0])); why != "" {
				return "." + field.Name + place, why
			}
		}
	}
	return "", ""
}

func (c comparison) lossInElements(sent, back reflect.Value) (place, why string) {
	if sent.Len() != back.Len() && !c.failed {
		return "", differs
	}
	if sent.Type().Elem().Kind() == reflect.Uint8 && sent.Kind() == reflect.Slice {
		return "", ""
	}
	for key, element := range sent.Seq2() {
		counterpart := reflect.Zero(element.Type())
		switch {
		case key.Kind() == reflect.String && !utf8.ValidString(key.String()):
			return "", "it has a key that is not valid UTF-8"
		case sent.Kind() == reflect.Map && !back.MapIndex(key).IsValid(): // a key such as a time may be equal without being identical
			continue
		case sent.Kind() == reflect.Map:
			counterpart = back.MapIndex(key)
		case int(key.Int()) < back.Len():
			counterpart = back.Index(int(key.Int()))
		}
		if place, why := c.loss(element, counterpart); why != "" {
			return "[]" + place, why
		}
	}
	return "", ""
}

// isPlain reports whether a value in an interface has one of the shapes that JSON has.
func isPlain(value reflect.Value) bool {
	switch value.Kind() {
	case reflect.Interface:
		return value.IsNil() || isPlain(value.Elem())
	case reflect.Struct, reflect.Pointer:
		return false
	case reflect.String:
		return utf8.ValidString(value.String())
	case reflect.Slice, reflect.Array, reflect.Map:
		for key, element := range value.Seq2() {
			if !isPlain(key) || !isPlain(element) || element.Kind() == reflect.Uint8 {
				return false
			}
		}
	}
	return true
}

// encode returns nil for a value that can't be encoded.
func encode(value reflect.Value) []byte {
	pointer := reflect.New(value.Type())
	pointer.Elem().Set(value)
	encoded, _ := json.Marshal(pointer.Interface())
	return encoded
}

func decodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func isLeftOut(field reflect.StructField) bool { return field.Tag.Get("json") == "-" }

// isEncoded counts an embedded struct without an exported name, whose exported fields are promoted.
func isEncoded(field reflect.StructField) bool {
	return field.IsExported() || field.Anonymous && (field.Type.Kind() == reflect.Struct || field.Type.Kind() == reflect.Pointer)
}
