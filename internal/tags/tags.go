// Package tags reads the struct tag "once", with which a type of message names its key, its fingerprint and its
// ordering key.
package tags

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

// Type is what the tags of a struct say. Its fields are in the order of their paths, so that neither moving nor
// renaming a field in Go changes a key.
type Type struct {
	Key, Same, Order []Field
	// NoFingerprint means that the type goes without fields that must be the same.
	NoFingerprint bool
}

// Field is a tagged field, at any depth.
type Field struct {
	// Path is its dotted name in JSON.
	Path  string
	index []int
}

// Read returns the tags of a struct or of a pointer to one. Other types have none. The error names every wrong tag.
func Read(of reflect.Type) (Type, error) {
	var r reader
	r.walk(of, Field{}, nil)
	for _, fields := range [][]Field{r.Key, r.Same, r.Order} {
		slices.SortFunc(fields, func(a, b Field) int { return strings.Compare(a.Path, b.Path) })
	}
	if r.NoFingerprint && len(r.Same) > 0 {
		r.wrong = append(r.wrong, errors.New(`it has both "same" and "nofingerprint"`))
	}
	return r.Type, errors.Join(r.wrong...)
}

type reader struct {
	Type
	wrong []error
}

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// walk reads the fields of a struct. Tags in lists and maps describe their elements, and so do those below a tagged
// field; they don't count.
func (r *reader) walk(of reflect.Type, parent Field, above []reflect.Type) {
	if of = indirect(of); of.Kind() != reflect.Struct || slices.Contains(above, of) {
		return
	}
	for i := range of.NumField() {
		field := of.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		at := Field{parent.Path, append(slices.Clone(parent.index), i)}
		inlined := field.Anonymous && name == "" && indirect(field.Type).Kind() == reflect.Struct
		if !inlined {
			at.Path = strings.TrimPrefix(parent.Path+"."+cmp.Or(name, field.Name), ".")
		}
		decoded := (field.IsExported() || inlined) && field.Tag.Get("json") != "-"
		words, tagged := field.Tag.Lookup("once")
		switch {
		case tagged && (!decoded || inlined):
			r.wrong = append(r.wrong, fmt.Errorf("field %s: has a tag, but is no member of the JSON object: export it, and give it a name there", field.Name))
		case tagged:
			for word := range strings.SplitSeq(words, ",") {
				if err := r.note(strings.TrimSpace(word), at, field.Type); err != nil {
					r.wrong = append(r.wrong, fmt.Errorf("field %s: %w", field.Name, err))
				}
			}
		case decoded:
			r.walk(field.Type, at, append(above, of))
		}
	}
}

func (r *reader) note(word string, field Field, of reflect.Type) error {
	switch word {
	case "key":
		r.Key = append(r.Key, field)
		return errors.Join(vetPart(of), dedup.VetName(field.Path))
	case "order":
		r.Order = append(r.Order, field)
		return vetPart(of)
	case "same":
		r.Same = append(r.Same, field)
		return vetComparable(indirect(of))
	case "nofingerprint":
		r.NoFingerprint = true
		return nil
	}
	return fmt.Errorf(`%q is none of "key", "same", "order" and "nofingerprint"`, word)
}

func vetPart(of reflect.Type) error {
	if err := dedup.VetType(indirect(of)); err != nil {
		return fmt.Errorf("%w; a key is made of strings, integers and UUIDs", err)
	}
	if indirect(of).Kind() == reflect.Struct {
		return errors.New("is a struct: tag its fields instead")
	}
	return nil
}

// vetComparable refuses a struct whose values all look alike in JSON.
func vetComparable(of reflect.Type) error {
	methods := reflect.PointerTo(of)
	if of.Kind() != reflect.Struct || methods.Implements(reflect.TypeFor[json.Marshaler]()) || methods.Implements(reflect.TypeFor[encoding.TextMarshaler]()) ||
		slices.ContainsFunc(reflect.VisibleFields(of), reflect.StructField.IsExported) {
		return nil
	}
	return fmt.Errorf("type %v has neither exported fields nor MarshalJSON, so its values can't be compared", of)
}

// In returns the field of a message. It is invalid if a pointer on the way there is nil.
func (f Field) In(message reflect.Value) reflect.Value {
	for _, i := range f.index {
		for message.Kind() == reflect.Pointer {
			message = message.Elem()
		}
		if !message.IsValid() {
			break
		}
		message = message.Field(i)
	}
	return message
}

// Join returns the text of the fields of a key or an ordering key. A field that is missing decodes to zero, so zero is
// an error, except for a number or boolean behind a pointer, or with allowZero. The error never has a value.
func Join(fields []Field, message reflect.Value, allowZero bool) (string, error) {
	parts := make([]string, len(fields))
	for i, field := range fields {
		value := field.In(message)
		pointed := value.Kind() == reflect.Pointer
		for value.Kind() == reflect.Pointer {
			value = value.Elem()
		}
		switch kind := value.Kind(); {
		case !value.IsValid(), value.IsZero() && (kind == reflect.String || kind == reflect.Array):
			return "", fmt.Errorf("JSON field %q: is missing or empty", field.Path)
		case value.IsZero() && !pointed && !allowZero:
			return "", fmt.Errorf("JSON field %q: is missing or zero; if zero is a valid value, make the field a pointer", field.Path)
		}
		parts[i] = textOf(value)
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return dedup.JoinParts(parts...), nil
}

// textOf writes a UUID as JSON has it, so that a key stays when its field changes from a string to a UUID.
func textOf(value reflect.Value) string {
	if id, is := value.Interface().(encoding.TextMarshaler); is && value.Kind() == reflect.Array {
		if text, err := id.MarshalText(); err == nil {
			return string(text)
		}
	}
	return dedup.KeyParts(value.Interface())[0]
}
