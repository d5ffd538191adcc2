package answers

import (
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// form is the shape allowed at a path of the file: [text], [entries], [fields], [names] or [either].
type form interface {
	// read takes what stands there, and notes what is wrong with it.
	read(r *reader, at *yaml.Node) said
	// schema is the form as JSON Schema, for editors.
	schema() object
}

// said is what was read at a place. An entry that is empty has only its place.
type said struct {
	at      *yaml.Node
	entries []entry         // of text and entries
	fields  map[string]said // of fields
	named   []named         // of names
}

// named is what was said of a name.
type named struct {
	at   *yaml.Node
	name string
	said said
}

// text is free text.
type text struct{}

func (text) read(r *reader, at *yaml.Node) said {
	if at.Kind != yaml.ScalarNode {
		r.wrong(at, "expected a single text")
		return said{}
	}
	return said{entries: []entry{{at: at, is: r.words(at)}}}
}

// names is a mapping with user-chosen keys, whose values have one form. Keys may share a value: `reserve, release`.
type names struct {
	each   form
	shared bool
}

func (n names) read(r *reader, at *yaml.Node) said {
	var whole said
	if at.Kind != yaml.MappingNode {
		r.wrong(at, "names are wanted here, each on a line of its own with a colon after it")
		return whole
	}
	lines := make(map[string]int)
	for _, pair := range r.pairs(at) {
		all := []string{pair.key.Value}
		if n.shared {
			all = strings.Split(pair.key.Value, ",")
		}
		of := r.read(n.each, pair.value)
		for _, name := range all {
			name = unquoted(name)
			switch {
			case name == "":
				r.wrong(pair.key, "a name is missing here")
			case lines[name] > 0:
				r.wrong(pair.key, "`%s` is in line %d already: write both into one", short(name), lines[name])
			default:
				lines[name] = pair.key.Line
				whole.named = append(whole.named, named{pair.key, name, of})
			}
		}
	}
	return whole
}

// either is a short form for what is usual, and fields for the rest.
type either struct {
	short form
	long  fields
}

func (e either) read(r *reader, at *yaml.Node) said {
	if at.Kind == yaml.MappingNode {
		return e.long.read(r, at)
	}
	return e.short.read(r, at)
}

// fields is a mapping with fixed keys.
type fields []field

// field is one of [fields].
type field struct {
	name string
	form form
	// about says what it is, for people who write the file.
	about string
	// also lists synonyms, which are used for suggestions but not accepted.
	also []string
}

func (f fields) read(r *reader, at *yaml.Node) said {
	whole := said{fields: make(map[string]said)}
	if at.Kind != yaml.MappingNode {
		r.wrong(at, "`%s` is a text, but lines like `%s: …` are wanted here", short(at.Value), f[0].name)
		return whole
	}
	for _, pair := range r.pairs(at) {
		if one, known := f.named(pair.key.Value); known {
			whole.fields[one.name] = r.read(one.form, pair.value)
			continue
		}
		r.wrong(pair.key, "`%s` is unknown: %s", short(pair.key.Value), f.proposal(pair.key.Value))
	}
	return whole
}

func (f fields) named(name string) (field, bool) {
	for _, one := range f {
		if one.name == name {
			return one, true
		}
	}
	return field{}, false
}

func (f fields) proposal(written string) string {
	var own []string
	for _, one := range f {
		own = append(own, one.name)
	}
	if meant := design.Nearest(written, own); meant != "" {
		return "did you mean `" + meant + "`?"
	}
	for _, one := range f {
		if design.Nearest(written, one.also) != "" {
			return "did you mean `" + one.name + "`, " + strings.ToLower(one.about[:1]) + one.about[1:] + "?"
		}
	}
	return "there are " + strings.Replace(quoted(own), " or ", " and ", 1)
}

// pair is a line of a mapping.
type pair struct{ key, value *yaml.Node }

// pairs are the lines of a mapping, without those that are there already.
func (r *reader) pairs(at *yaml.Node) (all []pair) {
	lines := make(map[string]int)
	for i := 0; i+1 < len(at.Content); i += 2 {
		key, value := r.resolve(at.Content[i]), r.resolve(at.Content[i+1])
		switch {
		case key.Kind != yaml.ScalarNode:
			r.wrong(key, "a name is wanted before the colon")
		case key.Tag == "!!merge":
			r.wrong(key, "`<<` is not understood here: several names can share their lines, as in `reserve, release:`")
		case lines[key.Value] > 0:
			r.wrong(key, "`%s` is in line %d already", short(key.Value), lines[key.Value])
		default:
			lines[key.Value] = key.Line
			all = append(all, pair{key, value})
		}
	}
	return all
}

// pathOf is a question's ID in parts. An action's name may have dots, too.
func pathOf(id string) []string {
	path := strings.Split(id, ".")
	if last := len(path) - 1; path[0] == "actions" && last > 1 {
		return []string{"actions", strings.Join(path[1:last], "."), path[last]}
	}
	return path
}

// formAt is what may stand at a path of the file.
func formAt(path []string) (form, error) {
	var at form = file
	for _, part := range path {
		if part == "" {
			return nil, errors.New("a name is missing")
		}
		switch here := at.(type) {
		case fields:
			one, known := here.named(part)
			if !known {
				return nil, fmt.Errorf("`%s` is unknown: %s", short(part), here.proposal(part))
			}
			at = one.form
		case names:
			at = here.each
		default:
			return nil, fmt.Errorf("`%s` has no parts", short(strings.Join(path, ".")))
		}
	}
	return at, nil
}
