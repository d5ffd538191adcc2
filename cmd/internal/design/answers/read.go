package answers

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// Read parses an answer file of up to 1 MB. name is the file's name in sources. An error is a [Mistake], or all
// [Mistakes] of the file.
//
// A fact without a value has a reason only: the value is the program's.
func Read(name string, content []byte) (design.Facts, error) {
	content, err := decode(name, content)
	if err != nil {
		return design.Facts{}, err
	}
	r := &reader{file: name, tabbed: make(map[int]int)}
	var facts design.Facts
	if whole := r.parse(content); whole != nil {
		facts = r.facts(r.read(file, whole))
	}
	if len(r.mistakes) > 0 {
		return design.Facts{}, r.mistakes.sorted()
	}
	return facts, nil
}

// reader reads one file.
type reader struct {
	file     string
	mistakes Mistakes
	// tabbed says for a line by how much it was moved right when its tabs were exchanged.
	tabbed map[int]int
	// seen counts what was looked at. Aliases can make a small file a large one.
	seen int
}

// fullest is how many entries a file may have, with those that aliases repeat.
const fullest = 500_000

// read takes what stands at a place, by its form. An entry that is empty says nothing.
func (r *reader) read(form form, at *yaml.Node) said {
	if at = r.resolve(at); at.Kind == yaml.ScalarNode && at.Tag == "!!null" {
		return said{at: at}
	}
	whole := form.read(r, at)
	whole.at = at
	return whole
}

// resolve is what an alias stands for, and every other node itself.
func (r *reader) resolve(at *yaml.Node) *yaml.Node {
	if r.seen++; r.seen == fullest {
		r.wrong(at, "the file has more than %d entries, with those that aliases repeat", fullest)
	}
	if r.seen >= fullest || len(r.mistakes) >= most { // the rest is not read
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: at.Line, Column: at.Column}
	}
	if at.Kind == yaml.AliasNode {
		return at.Alias
	}
	return at
}

// numbered matches text that YAML mistakes for a comment, as in "order #61 is charged twice".
var numbered = regexp.MustCompile(`^#\d`)

// words are a text as it was meant: an empty entry is none, and quotes of word processors are quotes.
func (r *reader) words(at *yaml.Node) string {
	switch {
	case at.Tag == "!!null":
		return ""
	case strings.HasPrefix(at.Tag, "!") && !strings.HasPrefix(at.Tag, "!!"):
		r.wrong(at, "a text can't begin with this sign: %s", quotes)
	case numbered.MatchString(at.LineComment):
		r.wrong(at, "`%s` is a comment here, and no part of the text: %s", short(at.LineComment), quotes)
	case at.Style == 0:
		return unquoted(at.Value)
	}
	return strings.TrimSpace(at.Value)
}
