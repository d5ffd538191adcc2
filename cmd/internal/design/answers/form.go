package answers

import (
	"strings"

	"go.yaml.in/yaml/v3"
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
