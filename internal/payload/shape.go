package payload

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/msgtype/tags"
)

// Shape describes some tagged fields of a type, so that a program without that type can read them as its owner does.
//
// Invariant: contracts hold its JSON.
type Shape struct {
	// Kind is "struct", "pointer", "list", "array", "map", or a name in [Leaves].
	Kind string `json:"kind"`
	// Len is the length of an array.
	Len int `json:"len,omitempty"`
	// Parts are the fields of a struct, the key and the value of a map, or else the one element.
	Parts []Shape `json:"parts,omitempty"`
	// JSON and Once are the tags of a field.
	JSON string `json:"json,omitempty"`
	Once string `json:"once,omitempty"`
	// Now is the present name of a member that has had the one in JSON before.
	Now string `json:"now,omitempty"`
}

// Equal reports whether two shapes give equal values for the same message, whatever its members are called now. Either may be nil.
func (s *Shape) Equal(other *Shape) bool {
	if s == nil || other == nil {
		return s == other
	}
	return s.Kind == other.Kind && s.Len == other.Len && s.JSON == other.JSON && s.Once == other.Once &&
		slices.EqualFunc(s.Parts, other.Parts, func(a, b Shape) bool { return a.Equal(&b) })
}

// Leaves are the types that a shape can only name, such as those that encode themselves.
type Leaves map[string]reflect.Type

// NewLeaves returns those that every program has.
func NewLeaves() Leaves {
	leaves := Leaves{"interface": reflect.TypeFor[any]()}
	for _, one := range []any{"", false, int64(0), uint64(0), uint8(0), float32(0), float64(0), time.Time{}, json.RawMessage{}, json.Number("")} {
		leaves[reflect.TypeOf(one).String()] = reflect.TypeOf(one)
	}
	return leaves
}

// ShapeOf returns the shape of a struct that has only these fields, each with the tag word. It adds their leaves to l. Without
// fields it returns nil.
func (l Leaves) ShapeOf(t reflect.Type, word string, fields []tags.Field) *Shape {
	if len(fields) == 0 {
		return nil
	}
	return new(l.pruned(t, "", word, fields))
}

func (l Leaves) pruned(t reflect.Type, path, word string, fields []tags.Field) Shape {
	paths := tags.Paths(fields)
	switch {
	case slices.Contains(paths, path), indirect(t).Kind() != reflect.Struct:
		shape := l.whole(t, make(map[reflect.Type]int))
		shape.Once = word
		return shape
	case t.Kind() == reflect.Pointer:
		return Shape{Kind: "pointer", Parts: []Shape{l.pruned(t.Elem(), path, word, fields)}}
	}
	kept := slices.DeleteFunc(membersOf(t), func(one member) bool { return !leadsTo(below(path, one.name), paths) })
	storedName := func(one member) string {
		own := below(path, one.name)
		field := fields[slices.IndexFunc(paths, func(tagged string) bool { return leadsTo(own, []string{tagged}) })]
		if names := strings.Split(field.Stored, "."); len(names) == strings.Count(field.Path, ".")+1 && !strings.Contains(one.name, ".") {
			return names[strings.Count(own, ".")]
		}
		return one.name
	}
	return structOf(kept, storedName, func(one member) Shape { return l.pruned(one.of, below(path, one.name), word, fields) })
}

// mostRepeats is how often one type is spelled out in a field. It ends recursion, and bounds the size of a shape.
const mostRepeats = 8

func (l Leaves) whole(t reflect.Type, met map[reflect.Type]int) Shape {
	kind := t.Kind()
	if t.Name() != "" && (kind == reflect.Struct || kind == reflect.Slice || kind == reflect.Map) {
		met[t]++
	}
	switch {
	case kind == reflect.Pointer:
		return Shape{Kind: "pointer", Parts: []Shape{l.whole(t.Elem(), met)}}
	case met[t] > mostRepeats, decodesItself(t), implements[json.Marshaler](t), implements[encoding.TextMarshaler](t), t == reflect.TypeFor[json.Number]():
		l[t.String()] = t
		return Shape{Kind: t.String()}
	case kind == reflect.Struct:
		return structOf(membersOf(t), func(one member) string { return one.name }, func(one member) Shape { return l.whole(one.of, met) })
	case kind == reflect.Slice:
		return Shape{Kind: "list", Parts: []Shape{l.whole(t.Elem(), met)}}
	case kind == reflect.Array:
		return Shape{Kind: "array", Len: t.Len(), Parts: []Shape{l.whole(t.Elem(), met)}}
	case kind == reflect.Map:
		return Shape{Kind: "map", Parts: []Shape{l.whole(t.Key(), met), l.whole(t.Elem(), met)}}
	case reflect.Zero(t).CanInt():
		kind = reflect.Int64
	case reflect.Zero(t).CanUint() && kind != reflect.Uint8: // a list of those is base64
		kind = reflect.Uint64
	}
	return Shape{Kind: kind.String()}
}

func structOf(members []member, storedName func(member) string, of func(member) Shape) Shape {
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(storedName(a), storedName(b)) })
	shape := Shape{Kind: "struct"}
	for _, one := range members {
		part := of(one)
		if part.JSON = storedName(one) + "," + one.options; storedName(one) != one.name {
			part.Now = one.name
		}
		shape.Parts = append(shape.Parts, part)
	}
	return shape
}

// Renamed returns another deployment's shape with the names that its members have in this type, if they have new ones.
func (p *Plan) Renamed(shape Shape) Shape {
	shape.Parts = slices.Clone(shape.Parts)
	for i, part := range shape.Parts {
		name, _, _ := strings.Cut(part.JSON, ",")
		if shape.Kind == "pointer" {
			shape.Parts[i] = p.Renamed(part)
		} else if at, _ := p.find([]byte(name)); at >= 0 && shape.Kind == "struct" {
			if field := p.fields[at]; len(field.former) > 0 && field.name != name {
				part.Now = field.name
			}
			if part.Once == "" { // a fingerprint has the names within a tagged value
				part = p.fields[at].plan.Renamed(part)
			}
			shape.Parts[i] = part
		}
	}
	return shape
}

// Build returns a type that has a shape. It returns nil for no shape, or if it lacks one of its leaves.
func (l Leaves) Build(shape *Shape) reflect.Type {
	if shape == nil {
		return nil
	}
	parts := make([]reflect.StructField, len(shape.Parts))
	for i, one := range shape.Parts {
		if former, options, _ := strings.Cut(one.JSON, ","); one.Now != "" {
			one.JSON, one.Once = one.Now+","+options, strings.TrimPrefix(one.Once+",was="+former, ",")
		}
		tag := fmt.Sprintf("json:%q", one.JSON)
		if one.Once != "" {
			tag += fmt.Sprintf(" once:%q", one.Once)
		}
		if parts[i] = (reflect.StructField{Name: fmt.Sprint("F", i), Type: l.Build(&one), Tag: reflect.StructTag(tag)}); parts[i].Type == nil {
			return nil
		}
	}
	switch {
	case shape.Kind == "struct":
		return reflect.StructOf(parts)
	case shape.Kind == "pointer" && len(parts) == 1:
		return reflect.PointerTo(parts[0].Type)
	case shape.Kind == "list" && len(parts) == 1:
		return reflect.SliceOf(parts[0].Type)
	case shape.Kind == "array" && len(parts) == 1 && shape.Len >= 0:
		return reflect.ArrayOf(shape.Len, parts[0].Type)
	case shape.Kind == "map" && len(parts) == 2 && parts[0].Type.Comparable():
		return reflect.MapOf(parts[0].Type, parts[1].Type)
	}
	return l[shape.Kind]
}
