// Package payload reads what producers send for a Go type: the name of its type, its envelope, and its JSON.
//
// encoding/json leaves a field at zero if its member is spelled otherwise, lets the last of two members win, and replaces
// bytes that are not UTF-8. [Plan.Fit] looks at a document first, and returns one that can be read in only one way, or an
// error that names the field. No error quotes a value.
package payload

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/oncebox/oncebox/internal/msgtype/tags"
)

// Plan says which members a Go type takes. It is safe for concurrent use.
type Plan struct {
	kind reflect.Kind // behind its pointers
	// opaque means that the type decodes itself, so that its fields say nothing about its members.
	opaque bool
	// compared means that it is a tagged field or within one, so that a key or a fingerprint may be made of it.
	compared bool
	// encoded is set for a whole type, if one of those values has a method that encodes it. time.Time does not count.
	encoded bool
	// fill is set for a whole type, unless only encoding/json can decode it.
	fill   filler
	items  *Plan // of a list or a map
	fields []*Field
	exact  map[string]int // indexes of fields
	loose  map[string]int // the same by [spelled]; -1 if several fields are spelled alike
}

// Field is a field of a struct.
type Field struct {
	// Path is its dotted name in JSON.
	Path string
	name string
	// former are the names that its member has had before, oldest first. It takes those members too.
	former []string
	plan   *Plan
	// tagged means that it has the tag "once", or holds a field that has.
	tagged bool
	// patience is how many messages may lack it before that is worth a report; 0 for any number.
	patience int64
	misses   atomic.Int64
	hasCome  atomic.Bool
}

// Miss counts a message that lacks the field. It returns true once, if the field has never come and should have by now.
func (f *Field) Miss() bool { return f.misses.Add(1) == f.patience && !f.hasCome.Load() }

// Needs returns the first of the paths that is the field's own or lies within it, and that a message must have, or "". A pointer and
// a field with omitempty or omitzero may be left out.
func (f *Field) Needs(paths []string) string {
	switch {
	case f.patience != 1:
		return ""
	case slices.Contains(paths, f.Path):
		return f.Path
	}
	for _, inner := range f.plan.fields {
		if path := inner.Needs(paths); path != "" {
			return path
		}
	}
	return ""
}

// takesNull reports whether null is a value of its type.
func (p *Plan) takesNull() bool {
	return p.opaque || p.kind == reflect.Slice || p.kind == reflect.Map || p.kind == reflect.Interface
}

// longPatience is for fields that producers leave out when they are zero.
const longPatience = 100

// PlanOf returns the plan of a type. tagged are the paths of its fields with the tag "once".
func PlanOf(t reflect.Type, tagged []string) *Plan {
	p := &planner{tagged: tagged, made: make(map[planned]*Plan)}
	whole := p.plan(t, "", false)
	whole.encoded, whole.fill = p.encoded, make(fillers).of(t)
	return whole
}

type planner struct {
	tagged  []string
	made    map[planned]*Plan // ends the recursion of types
	encoded bool
}

type planned struct {
	of       reflect.Type
	compared bool
}

func (p *planner) plan(t reflect.Type, path string, compared bool) *Plan {
	t = indirect(t)
	plan := &Plan{kind: t.Kind(), opaque: decodesItself(t), compared: compared}
	p.encoded = p.encoded || compared && t != reflect.TypeFor[time.Time]() && (implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t))
	if path != "" && !leadsTo(path, p.tagged) {
		if made := p.made[planned{t, compared}]; made != nil {
			return made
		}
		p.made[planned{t, compared}] = plan
	}
	if plan.kind == reflect.Slice || plan.kind == reflect.Array || plan.kind == reflect.Map {
		plan.items = p.plan(t.Elem(), path+"[]", compared)
	}
	if plan.kind != reflect.Struct {
		return plan
	}
	plan.exact, plan.loose = make(map[string]int), make(map[string]int)
	for i, one := range membersOf(t) {
		field := &Field{Path: below(path, one.name), name: one.name, former: one.former}
		field.tagged = leadsTo(field.Path, p.tagged)
		field.plan = p.plan(one.of, field.Path, compared || slices.Contains(p.tagged, field.Path))
		switch {
		case one.of.Kind() == reflect.Pointer, !compared && !field.tagged:
		case compared, strings.Contains(one.options, "omit"):
			field.patience = longPatience
		default:
			field.patience = 1
		}
		plan.fields, plan.exact[one.name] = append(plan.fields, field), i
		loose := string(spelled(nil, []byte(one.name)))
		if _, taken := plan.loose[loose]; taken {
			i = -1
		}
		plan.loose[loose] = i
	}
	for i, field := range plan.fields {
		for _, name := range field.former {
			loose := string(spelled(nil, []byte(name)))
			if _, taken := plan.loose[loose]; !taken {
				plan.loose[loose] = i
			}
		}
	}
	return plan
}

// DecodesItself reports whether the type has a method that reads its JSON.
func (p *Plan) DecodesItself() bool { return p.opaque }

// ComparesByMethod reports whether keys or fingerprints may call a method of the program's.
func (p *Plan) ComparesByMethod() bool { return p.encoded }

// StoredPath returns the stored path of the field that takes the member with this path, if that is only spelled otherwise.
// In any other case it returns the path itself.
func (p *Plan) StoredPath(path string) string {
	var names []string
	for name := range strings.SplitSeq(path, ".") {
		i, _ := p.find([]byte(name))
		if i < 0 {
			return path
		}
		first := cmp.Or(cmp.Or(p.fields[i].former...), p.fields[i].name)
		if !bytes.Equal(spelled(nil, []byte(name)), spelled(nil, []byte(first))) {
			return path
		}
		names, p = append(names, first), p.fields[i].plan
	}
	return strings.Join(names, ".")
}

// find returns the index of the field that a member is for, or -1.
func (p *Plan) find(name []byte) (index int, exact bool) {
	if i, has := p.exact[string(name)]; has {
		return i, true
	}
	var room [64]byte
	switch i, has := p.loose[string(spelled(room[:0], name))]; {
	case !has:
		return -1, false
	case i >= 0:
		return i, false
	}
	return slices.IndexFunc(p.fields, func(f *Field) bool { return strings.EqualFold(f.name, string(name)) }), false // as encoding/json chooses
}

// spelled appends what all spellings of a name share: it has no letter case, and no marks between its words. One at the
// start stays, since "_id" is not "id".
func spelled(into, name []byte) []byte {
	for i, letter := range string(name) {
		if i == 0 || letter != '_' && letter != '-' {
			into = append(into, string(unicode.ToLower(unicode.ToUpper(letter)))...)
		}
	}
	return into
}

func below(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }

// leadsTo reports whether a path is one of some others, or on the way to one.
func leadsTo(path string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return other == path || strings.HasPrefix(other, path+".") })
}

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func implements[Interface any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[Interface]())
}

// decodesItself includes the well-known types of protobuf, which have JSON of their own.
func decodesItself(t reflect.Type) bool {
	return implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t) || strings.HasPrefix(t.PkgPath(), "google.golang.org/protobuf/types/")
}

// member is a field as encoding/json sees it.
type member struct {
	name, options string
	former        []string
	of            reflect.Type
	rank          int   // of those with one name, the lowest counts
	index         []int // as for [reflect.Value.FieldByIndex]
}

// membersOf returns the members of a struct, with those of embedded ones by the rules of [json.Marshal].
func membersOf(t reflect.Type) []member {
	all := candidatesOf(t, nil)
	return slices.DeleteFunc(slices.Clone(all), func(one member) bool {
		rivals := 0
		for _, other := range all {
			if other.name == one.name && other.rank <= one.rank {
				rivals++
			}
		}
		return rivals > 1
	})
}

func candidatesOf(t reflect.Type, above []reflect.Type) (all []member) {
	if slices.Contains(above, t) {
		return nil
	}
	for field := range t.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch embeds := field.Anonymous && indirect(field.Type).Kind() == reflect.Struct; {
		case field.Tag.Get("json") == "-":
		case embeds && name == "":
			for _, one := range candidatesOf(indirect(field.Type), append(above, t)) {
				one.index = slices.Concat(field.Index, one.index)
				all = append(all, one)
			}
		case embeds, field.IsExported():
			one := member{cmp.Or(name, field.Name), options, tags.Former(field), field.Type, 2 * len(above), field.Index}
			if name == "" {
				one.rank++
			}
			all = append(all, one)
		}
	}
	return all
}
