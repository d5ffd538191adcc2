package answers

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// add writes an entry that is new, below those that come before it in the file's order.
func (p *page) add(to *yaml.Node, one answer, depth int) {
	order := order(one.path[:depth])
	rank := func(name string) int { return slices.Index(order, name) }
	at, first := len(p.lines), true
	for i := 0; i+1 < len(to.Content); i += 2 {
		if key := to.Content[i]; rank(key.Value) <= rank(one.path[depth]) {
			_, at = p.extent(key, to.Content[i+1])
			first = false
		}
	}
	if first && len(to.Content) > 0 {
		at = p.above(to.Content[0])
	}
	lines := rendered(one.path[depth], one.grafted(depth+1, emptyNode()), strings.Repeat(" ", to.Column-1))
	p.lines = slices.Insert(p.lines, at, p.spaced(lines, at, at, one.path[:depth])...)
}

// spaced puts empty lines around an entry that is to stand between two lines, where it or its neighbour has
// several. Only what has a paragraph of its own gets them: actions, and the file's own parts.
func (p *page) spaced(lines []string, after, before int, path []string) []string {
	if len(path) > 0 && !slices.Equal(path, []string{"actions"}) {
		return lines
	}
	column := indent(lines[0])
	deeper := func(line int) bool { return line >= 0 && line < len(p.lines) && indent(p.lines[line]) > column }
	beside := func(line int) bool {
		return line >= 0 && line < len(p.lines) && p.lines[line] != "" && indent(p.lines[line]) >= column
	}
	if beside(after-1) && (len(lines) > 1 || deeper(after-1)) {
		lines = slices.Insert(lines, 0, "")
	}
	if beside(before) && (len(lines) > 1 || deeper(before+1)) {
		lines = append(lines, "")
	}
	return lines
}

// order are the names of an entry's parts as the file has them; none where people give the names.
func order(path []string) (names []string) {
	of, _ := formAt(path)
	if parts, named := of.(fields); named {
		for _, one := range parts {
			names = append(names, one.name)
		}
	}
	return names
}

// above is the line of an entry with the comment that belongs to it. One at the top of the file is the file's.
func (p *page) above(key *yaml.Node) int {
	at := key.Line - 1
	for at > 0 && strings.HasPrefix(strings.TrimSpace(p.lines[at-1]), "#") {
		at--
	}
	if at == 0 {
		return key.Line - 1
	}
	return at
}
