// Package tags reads the struct tag "once", with which a type of message names its key, its fingerprint, its
// ordering key and its version.
package tags

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/typedkey"
	"github.com/oncebox/oncebox/internal/text/spelling"
)

// Type is what the tags of a struct say. Its fields are in the order of their stored paths, so that neither moving nor
// renaming a field in Go changes a key.
type Type struct {
	Key, Same, Order []Field
	// Version has one field at most, and then Order identifies its entity. Entity is the name after "version=", if any.
	Version []Field
	Entity  string
	// NoFingerprint means that the type goes without fields that must be the same.
	NoFingerprint bool
	// UnclearKey and UnclearSame are about tags of inner types that may or may not be meant for this one.
	UnclearKey, UnclearSame error

	members []Field // all that JSON fills, tagged or not
}

// Field is a field of a message, at any depth.
type Field struct {
	// Path is its dotted name in JSON. Stored is the same with the first name of each member that has one; keys,
	// fingerprints and contracts know the field by that.
	Path, Stored string
	// Of is its type, behind any pointers.
	Of    reflect.Type
	index []int
	owner reflect.Type // the innermost named struct that has it, unless that is embedded
}

// Paths returns the paths of fields.
func Paths(fields []Field) []string {
	paths := make([]string, len(fields))
	for i, field := range fields {
		paths[i] = field.Path
	}
	return paths
}

// KeyIsEntity reports whether all versions of an entity have the same key.
func (t Type) KeyIsEntity() bool {
	return len(t.Version) > 0 && len(t.Key) > 0 && !slices.ContainsFunc(t.Key, func(one Field) bool { return !slices.Contains(Paths(t.Order), one.Path) })
}

// Namesakes returns the fields that have the members of another type's fields, in any spelling. It returns nil if one is missing, or
// can't be a part of a key.
func (t Type) Namesakes(others []Field) (namesakes []Field) {
	for _, other := range others {
		i := slices.IndexFunc(t.members, func(member Field) bool {
			return slices.EqualFunc(strings.Split(member.Path, "."), strings.Split(other.Path, "."), func(a, b string) bool { return spelling.Letters(a) == spelling.Letters(b) })
		})
		if i < 0 || vetPart(t.members[i].Of) != nil {
			return nil
		}
		namesakes = append(namesakes, t.members[i])
	}
	return namesakes
}

// Respell gives some fields another stored path, by their present one, and puts all in order.
func (t Type) Respell(stored map[string]string) {
	for _, fields := range [][]Field{t.Key, t.Same, t.Order, t.Version} {
		for i, one := range fields {
			fields[i].Stored = cmp.Or(stored[one.Stored], one.Stored)
		}
		slices.SortFunc(fields, func(a, b Field) int { return strings.Compare(a.Stored, b.Stored) })
	}
}

// Read returns the tags of a struct or of a pointer to one. Other types have none. The error names every wrong tag.
func Read(of reflect.Type) (Type, error) {
	var r reader
	r.walk(of, Field{owner: indirect(of)}, nil)
	if i := slices.IndexFunc(r.Key, func(one Field) bool { return one.owner != r.Key[0].owner }); i >= 0 {
		r.UnclearKey = errors.Join(r.UnclearKey, fmt.Errorf(`both %v and %v have a key: tag the field that holds the inner one with once:"-", or Describe a Key`,
			r.Key[0].owner, r.Key[i].owner))
	}
	r.Respell(nil)
	if r.NoFingerprint && len(r.Same) > 0 {
		r.wrong = append(r.wrong, errors.New(`it has both "same" and "nofingerprint"`))
	}
	if len(r.Version) > 1 {
		r.wrong = append(r.wrong, errors.New(`it has several fields with "version"`))
	}
	if len(r.Version) > 0 && len(r.Order) == 0 {
		r.wrong = append(r.wrong, errors.New(`it has a "version" of no entity: tag the entity's ID with once:"order"`))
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

// walk reads the fields of a struct. Tags below a tagged field don't count.
func (r *reader) walk(of reflect.Type, parent Field, above []reflect.Type) {
	switch of = indirect(of); {
	case slices.Contains(above, of):
		return
	case isCollection(of):
		r.refuseElements(of, parent, above)
		return
	case of.Kind() != reflect.Struct:
		return
	}
	for i := range of.NumField() {
		field := of.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		at := Field{parent.Path, parent.Stored, indirect(field.Type), append(slices.Clone(parent.index), i), parent.owner}
		inlined := field.Anonymous && name == "" && indirect(field.Type).Kind() == reflect.Struct
		former := Former(field)
		if !inlined {
			at.Path = strings.TrimPrefix(parent.Path+"."+cmp.Or(name, field.Name), ".")
			at.Stored = strings.TrimPrefix(parent.Stored+"."+cmp.Or(cmp.Or(former...), name, field.Name), ".")
		}
		decoded := (field.IsExported() || inlined) && field.Tag.Get("json") != "-"
		words, tagged := field.Tag.Lookup("once")
		if j := slices.IndexFunc(former, func(name string) bool { return isTaken(of, name, i) }); j >= 0 {
			r.wrong = append(r.wrong, fmt.Errorf("field %s: another field has its former name %q, so earlier messages would fill the wrong one", field.Name, former[j]))
		}
		if len(former) == strings.Count(words, ",")+1 && !inlined { // it has only former names, so the tags inside it count
			tagged = false
		}
		if decoded && !inlined {
			r.members = append(r.members, at)
		}
		switch {
		case words == "-":
		case tagged && (!decoded || inlined):
			r.wrong = append(r.wrong, fmt.Errorf("field %s: has a tag, but is no member of the JSON object: export it, and give it a name there", field.Name))
		case tagged:
			for word := range strings.SplitSeq(words, ",") {
				if err := r.note(strings.TrimSpace(word), at, field.Type); err != nil {
					r.wrong = append(r.wrong, fmt.Errorf("field %s: %w", field.Name, err))
				}
			}
		case decoded:
			if inner := indirect(field.Type); !inlined && inner.Name() != "" {
				at.owner = inner
			}
			r.walk(field.Type, at, append(above, of))
		}
	}
}

// formerly begins the word of a tag that has the name which its member has had before.
const formerly = "was="

// Former returns the names that a field's member has had before, oldest first.
func Former(field reflect.StructField) (names []string) {
	for word := range strings.SplitSeq(field.Tag.Get("once"), ",") {
		if name, has := strings.CutPrefix(strings.TrimSpace(word), formerly); has && name != "" {
			names = append(names, name)
		}
	}
	return names
}

// isTaken reports whether another field of a struct has a name, or has had it.
func isTaken(of reflect.Type, name string, own int) bool {
	return slices.ContainsFunc(reflect.VisibleFields(of), func(other reflect.StructField) bool {
		current, _, _ := strings.Cut(other.Tag.Get("json"), ",")
		return other.Index[0] != own && other.IsExported() && (cmp.Or(current, other.Name) == name || slices.Contains(Former(other), name))
	})
}

func isCollection(of reflect.Type) bool {
	return of.Kind() == reflect.Slice || of.Kind() == reflect.Array || of.Kind() == reflect.Map
}

// refuseElements notes tags in the elements of a list or a map, which would have no effect.
func (r *reader) refuseElements(of reflect.Type, at Field, above []reflect.Type) {
	var inner reader
	inner.walk(of.Elem(), at, append(above, of))
	if len(inner.Same) > 0 || inner.UnclearSame != nil {
		r.UnclearSame = errors.Join(r.UnclearSame, fmt.Errorf(`JSON field %q: tags in its elements don't count: tag it with once:"same" as a whole, or with once:"-"`, at.Path))
	}
}

func (r *reader) note(word string, field Field, of reflect.Type) error {
	if name, has := strings.CutPrefix(word, "version="); has && name != "" {
		word, r.Entity = "version", name
	}
	if name, has := strings.CutPrefix(word, formerly); has && name != "" {
		return nil
	}
	switch word {
	case "key":
		r.Key = append(r.Key, field)
		if err := typedkey.VetName(field.Path); err != nil || field.Of == timeType {
			return fmt.Errorf(`%w; if the producer writes it once and repeats it, as an event's own time, tag it with once:"key=sure"`, errors.Join(vetPart(of), err))
		}
		return vetPart(of)
	case "key=sure":
		if r.Key = append(r.Key, field); field.Of == timeType {
			return nil
		}
		return vetPart(of)
	case "order":
		r.Order = append(r.Order, field)
		return vetPart(of)
	case "version":
		r.Version = append(r.Version, field)
		if zero := reflect.Zero(indirect(of)); !zero.CanInt() && !zero.CanUint() && zero.Type() != timeType {
			return errors.New("a version is an integer or a time.Time")
		}
		return nil
	case "same":
		r.Same = append(r.Same, field)
		return vetComparable(of, nil)
	case "nofingerprint":
		r.NoFingerprint = true
		return nil
	}
	return fmt.Errorf(`%q is none of "key", "same", "order", "version", "nofingerprint" and "was=NAME"`, word)
}

var timeType = reflect.TypeFor[time.Time]()

func vetPart(of reflect.Type) error {
	if err := typedkey.VetType(indirect(of)); err != nil {
		return fmt.Errorf("%w; a key is made of strings, integers and UUIDs", err)
	}
	if indirect(of).Kind() == reflect.Struct {
		return errors.New("is a struct: tag its fields instead")
	}
	return nil
}

// vetComparable refuses a type with a struct in it whose values all look alike in JSON.
func vetComparable(of reflect.Type, above []reflect.Type) error {
	of = indirect(of)
	switch methods := reflect.PointerTo(of); {
	case slices.Contains(above, of), methods.Implements(reflect.TypeFor[json.Marshaler]()), methods.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return nil
	case isCollection(of):
		return vetComparable(of.Elem(), append(above, of))
	case of.Kind() != reflect.Struct, of.NumField() == 0:
		return nil
	}
	exported := slices.DeleteFunc(reflect.VisibleFields(of), func(field reflect.StructField) bool { return !field.IsExported() })
	if len(exported) == 0 {
		return fmt.Errorf("type %v has neither exported fields nor MarshalJSON, so its values can't be compared", of)
	}
	for _, field := range exported {
		if err := vetComparable(field.Type, append(above, of)); err != nil && field.Tag.Get("json") != "-" {
			return err
		}
	}
	return nil
}

// Comparable returns a value, or each in a []any, in a form whose JSON shows its content. That is a pointer, because
// MarshalJSON may have a pointer receiver, as that of big.Int has.
func Comparable(value any) (_ any, err error) {
	if list, is := value.([]any); is {
		parts := make([]any, len(list))
		for i := 0; i < len(list) && err == nil; i++ {
			parts[i], err = Comparable(list[i])
		}
		return parts, err
	}
	v := reflect.ValueOf(value)
	if !v.IsValid() {
		return value, nil
	}
	if v.Kind() != reflect.Pointer {
		v = reflect.New(v.Type())
		v.Elem().Set(reflect.ValueOf(value))
	}
	return v.Interface(), vetComparable(v.Type(), nil)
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
	var room [4]string
	parts := slices.Grow(room[:0], len(fields))[:len(fields)]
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

// VersionOf returns a version, which for a time is its microseconds since 1970. Zero is an error as in [Join]: a message
// without its version would be skipped.
func VersionOf(field Field, message reflect.Value) (int64, error) {
	value := field.In(message)
	pointed := value.Kind() == reflect.Pointer
	for value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	switch {
	case !value.IsValid(), value.IsZero() && (!pointed || value.Kind() == reflect.Struct):
		return 0, fmt.Errorf("JSON field %q: is missing or zero; if zero is a valid number, make the field a pointer", field.Path)
	case value.CanInt():
		return value.Int(), nil
	case !value.CanUint():
		at, _ := value.Interface().(time.Time)
		return at.UnixMicro(), nil
	case value.Uint() > math.MaxInt64:
		return 0, fmt.Errorf("JSON field %q: exceeds the largest version, 2^63 - 1", field.Path)
	}
	return int64(value.Uint()), nil
}

// textOf writes a UUID as JSON has it, so that a key stays when its field changes from a string to a UUID.
func textOf(value reflect.Value) string {
	if value.Kind() == reflect.String {
		return value.String()
	}
	if at, is := value.Interface().(time.Time); is { // its zone is no part of it
		return at.UTC().Format(time.RFC3339Nano)
	}
	if id, is := value.Interface().(encoding.TextMarshaler); is && value.Kind() == reflect.Array {
		if text, err := id.MarshalText(); err == nil {
			return string(text)
		}
	}
	return typedkey.Texts(value.Interface())[0]
}
