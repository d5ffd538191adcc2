package answers

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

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
