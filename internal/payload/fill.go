package payload

import (
	"encoding"
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// A value is filled from the index that fitting has made, so that its document is scanned only once.
//
// Invariant: the result is that of encoding/json. Whatever is unusual is left to that package, and so is every error.

// Unmarshal is [json.Unmarshal] of a fitted document. pointer points to a zero value of the plan's type.
func (p *Plan) Unmarshal(read Reading, pointer reflect.Value) error {
	if p.fill != nil && read.index.Exists() {
		if p.fill(pointer.Elem(), read.index) {
			return nil
		}
		pointer.Elem().SetZero()
	}
	return json.Unmarshal(read.Fitted, pointer.Interface())
}

// filler sets a zero value, and reports whether it could.
type filler func(v reflect.Value, n jsontree.Node) bool

func fillByJSON(v reflect.Value, n jsontree.Node) bool {
	return json.Unmarshal(n.Raw(), v.Addr().Interface()) == nil
}

// fillers are those of the types that have been met, which ends their recursion.
type fillers map[reflect.Type]*filler

// within returns the filler for a part of a value. That of its type may still be in the making.
func (made fillers) within(t reflect.Type) filler {
	known := made[t]
	if known == nil {
		known = new(filler)
		made[t] = known
		if *known = made.of(t); *known == nil {
			*known = fillByJSON
		}
	}
	if *known != nil {
		return *known
	}
	return func(v reflect.Value, n jsontree.Node) bool { return (*known)(v, n) }
}

// of returns nil for a type that is left to encoding/json.
func (made fillers) of(t reflect.Type) filler {
	switch {
	case implements[json.Unmarshaler](t):
		return fillItself
	case implements[encoding.TextUnmarshaler](t):
		return fillText
	case t == reflect.TypeFor[json.Number]():
		return nil
	}
	fill := made.ofKind(t)
	if fill == nil {
		return nil
	}
	return func(v reflect.Value, n jsontree.Node) bool { return n.Raw()[0] == 'n' || fill(v, n) }
}

// hidesMethods reports whether encoding/json ignores the methods of a type within a value, as it does if the type has no name.
func hidesMethods(t reflect.Type) bool {
	return t.Name() == "" && t.Kind() != reflect.Pointer && decodesItself(t)
}

func (made fillers) ofKind(t reflect.Type) filler {
	switch kind := t.Kind(); {
	case kind == reflect.String:
		return fillString
	case kind == reflect.Bool:
		return fillBool
	case kind >= reflect.Int && kind <= reflect.Uint64, kind == reflect.Float32, kind == reflect.Float64:
		return fillNumber
	case kind == reflect.Struct:
		return made.ofStruct(t)
	case kind == reflect.Pointer && t.Name() == "":
		inner := made.within(t.Elem())
		return func(v reflect.Value, n jsontree.Node) bool {
			v.Set(reflect.New(t.Elem()))
			return inner(v.Elem(), n)
		}
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8 && !hidesMethods(t.Elem()):
		item := made.within(t.Elem())
		return func(v reflect.Value, n jsontree.Node) bool { return n.IsList() && fillItems(v, n, item) }
	}
	return nil
}

func fillItself(v reflect.Value, n jsontree.Node) bool {
	own, _ := reflect.TypeAssert[json.Unmarshaler](v.Addr())
	return own.UnmarshalJSON(n.Raw()) == nil
}

func fillText(v reflect.Value, n jsontree.Node) bool {
	if !n.IsString() {
		return fillByJSON(v, n)
	}
	own, _ := reflect.TypeAssert[encoding.TextUnmarshaler](v.Addr())
	return own.UnmarshalText([]byte(n.Text())) == nil
}

func fillString(v reflect.Value, n jsontree.Node) bool {
	v.SetString(n.Text())
	return n.IsString()
}

func fillBool(v reflect.Value, n jsontree.Node) bool {
	v.SetBool(n.Raw()[0] == 't')
	return v.Bool() || n.Raw()[0] == 'f'
}

// fillNumber relies on strconv to refuse all of JSON that is no number.
func fillNumber(v reflect.Value, n jsontree.Node) bool {
	switch written, bits := string(n.Raw()), v.Type().Bits(); {
	case v.CanInt():
		number, err := strconv.ParseInt(written, 10, bits)
		v.SetInt(number)
		return err == nil
	case v.CanUint():
		number, err := strconv.ParseUint(written, 10, bits)
		v.SetUint(number)
		return err == nil
	default:
		number, err := strconv.ParseFloat(written, bits)
		v.SetFloat(number)
		return err == nil
	}
}

func fillItems(v reflect.Value, list jsontree.Node, fill filler) bool {
	count, i := list.Len(), 0
	v.Set(reflect.MakeSlice(v.Type(), count, count))
	for item := range list.Items() {
		if !fill(v.Index(i), item) {
			return false
		}
		i++
	}
	return true
}

// ofStruct returns nil if any field is not plain, or has a rival for its name.
func (made fillers) ofStruct(t reflect.Type) filler {
	s := structFiller{members: membersOf(t), byName: make(map[string]int)}
	for i, one := range s.members {
		s.fills, s.byName[one.name] = append(s.fills, made.within(one.of)), i
	}
	for _, one := range candidatesOf(t, nil) {
		if _, has := s.byName[one.name]; !has || !one.isPlainIn(t) { // encoding/json keeps some rivals that are embedded twice
			return nil
		}
	}
	return s.fill
}

var (
	plainName    = regexp.MustCompile(`^[\w.$@:/-]+$`)
	plainOptions = regexp.MustCompile(`^(,?omit(empty|zero))*$`)
)

// isPlainIn reports whether a member is an exported field of a struct, or of one that is embedded by value, with a usual tag.
func (m member) isPlainIn(t reflect.Type) bool {
	for depth := 1; depth < len(m.index); depth++ {
		if t.FieldByIndex(m.index[:depth]).Type.Kind() == reflect.Pointer {
			return false
		}
	}
	return t.FieldByIndex(m.index).IsExported() && plainName.MatchString(m.name) && plainOptions.MatchString(m.options) && !hidesMethods(m.of)
}

type structFiller struct {
	members []member
	fills   []filler
	byName  map[string]int
}

// fill gives up on a member that comes twice, or in other letter case.
func (s structFiller) fill(v reflect.Value, object jsontree.Node) bool {
	for name, value := range object.Members() {
		text := name.ExactText()
		if i, has := s.byName[string(text)]; has {
			if field := v.FieldByIndex(s.members[i].index); !field.IsZero() || !s.fills[i](field, value) {
				return false
			}
		} else if s.mayFoldTo(text) {
			return false
		}
	}
	return object.IsObject()
}

func (s structFiller) mayFoldTo(name []byte) bool {
	ascii := !slices.ContainsFunc(name, func(c byte) bool { return c >= utf8.RuneSelf }) // other letters may fold to shorter ones
	return slices.ContainsFunc(s.members, func(one member) bool {
		return (!ascii || len(one.name) == len(name)) && strings.EqualFold(one.name, string(name))
	})
}
