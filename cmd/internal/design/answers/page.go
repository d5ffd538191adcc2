package answers

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// page is a file that is edited line by line, to preserve the rest of its formatting.
type page struct{ lines []string }

// put writes an answer to its place.
func (p *page) put(one answer) error {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(strings.Join(p.lines, "\n")), &document); err != nil {
		return err
	}
	if len(document.Content) == 0 || document.Content[0].Tag == "!!null" { // nothing but comments
		document.Content = []*yaml.Node{{Kind: yaml.MappingNode, Column: 1}}
	}
	at := document.Content[0]
	for depth, name := range one.path {
		i := keyOf(at, name)
		if other := rival(at, name); other >= 0 && depth == 2 {
			i, at.Content[other].Value = other, name
		}
		if i < 0 {
			p.add(at, one, depth)
			return nil
		}
		key, value := at.Content[i], at.Content[i+1]
		if depth == len(one.path)-1 || value.Kind != yaml.MappingNode || value.Style&yaml.FlowStyle != 0 {
			return p.exchange(key, value, one, depth)
		}
		at = value
	}
	return nil
}

// keyOf is where a mapping has a name, or -1. Several actions can share an entry.
func keyOf(at *yaml.Node, name string) int {
	for i := 0; i+1 < len(at.Content); i += 2 {
		if key := at.Content[i].Value; key == name || slices.Contains(shared(key), name) {
			return i
		}
	}
	return -1
}

// rival is where an action says what a second run costs, since it says that once; -1 for names that are no cost.
func rival(at *yaml.Node, name string) int {
	says := append([]string{"damage"}, costs.words...)
	if !slices.Contains(says, name) {
		return -1
	}
	for i := 0; i+1 < len(at.Content); i += 2 {
		if slices.Contains(says, at.Content[i].Value) {
			return i
		}
	}
	return -1
}

// shared are the names in a key like "reserve, release".
func shared(key string) (all []string) {
	for _, name := range strings.Split(key, ",") {
		all = append(all, unquoted(name))
	}
	return all
}

// exchange rewrites an entry with the answer, and keeps its comments.
func (p *page) exchange(key, value *yaml.Node, one answer, depth int) error {
	if value.Kind == yaml.AliasNode || value.Anchor != "" {
		return errors.New("an anchor or alias of YAML is there: write it yourself")
	}
	from, to := p.extent(key, value)
	notes := notes(key, value)
	for _, line := range p.lines[from+1 : to] {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") {
			notes = append(notes, line)
		}
	}
	column := strings.Repeat(" ", key.Column-1)
	lines := rendered(key.Value, one.grafted(depth+1, value), column)
	at := 0
	if len(lines) > 1 {
		at, column = 1, column+"  "
	}
	for _, note := range slices.Backward(notes) {
		lines = slices.Insert(lines, at, column+note)
	}
	p.lines = slices.Replace(p.lines, from, to, p.spaced(lines, from, to, one.path[:depth])...)
	return nil
}

// notes are the comments behind the lines of an entry.
func notes(nodes ...*yaml.Node) (all []string) {
	for _, node := range nodes {
		if node.LineComment != "" {
			all = append(all, node.LineComment)
		}
		all = append(all, notes(node.Content...)...)
	}
	return all
}

// extent are the lines of an entry, without empty ones after it.
func (p *page) extent(key, value *yaml.Node) (from, to int) {
	to = lowest(value)
	for i := to; i < len(p.lines); i++ {
		line := p.lines[i]
		begins := indent(line)
		if strings.TrimSpace(line) == "" {
			continue
		}
		if begins < key.Column-1 || begins == key.Column-1 && !strings.HasPrefix(line[begins:], "- ") {
			break
		}
		to = i + 1
	}
	return key.Line - 1, max(to, key.Line)
}

// lowest is the last line in which something of a value begins.
func lowest(value *yaml.Node) int {
	line := value.Line
	for _, one := range value.Content {
		line = max(line, lowest(one))
	}
	return line
}

// grafted is a value with the answer in it, as deep as its path says.
func (a answer) grafted(depth int, value *yaml.Node) *yaml.Node {
	if depth == len(a.path) {
		return a.node(value)
	}
	whole := &yaml.Node{Kind: yaml.MappingNode, Content: slices.Clone(value.Content)}
	if i := keyOf(whole, a.path[depth]); i >= 0 {
		whole.Content[i+1] = a.grafted(depth+1, whole.Content[i+1])
		return whole
	}
	whole.Content = append(whole.Content, scalarNode(a.path[depth]), a.grafted(depth+1, emptyNode()))
	return whole
}

// rendered are the lines of an entry.
func rendered(name string, value *yaml.Node, column string) []string {
	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	if err := encoder.Encode(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{scalarNode(name), bare(value)}}); err != nil {
		panic(err) // it has only texts, lists and mappings
	}
	lines := strings.Split(strings.TrimRight(b.String(), "\n"), "\n")
	for i, line := range lines {
		line = strings.TrimSuffix(line, ": null") // an empty entry has nothing after its colon
		if line != lines[i] {
			line += ":"
		}
		lines[i] = column + line
	}
	return lines
}

// bare is a value without comments, which have been taken care of.
func bare(value *yaml.Node) *yaml.Node {
	clean := *value
	clean.HeadComment, clean.LineComment, clean.FootComment = "", "", ""
	clean.Content = nil
	for _, one := range value.Content {
		clean.Content = append(clean.Content, bare(one))
	}
	return &clean
}
