package answers

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// File is the name of the answer file.
const File = "oncebox.yaml"

// heading begins a new file.
const heading = `# yaml-language-server: $schema=` + Address + `
#
# What happens if something runs twice? Here is what neither the program nor the database can say about that.
# ` + "`oncebox design`" + ` writes the design document from all three, for reviewers, auditors and the next colleague.
# Please review changes like code: ` + "`oncebox design --check`" + ` fails when the three disagree.
`

// Set writes answers, keyed by question ID, into a file's content, and preserves its comments, order and empty lines.
// Empty content starts a new file. open holds the remaining questions, which are listed at the end as comments with
// their assumptions. Those that appear in answered, even with an empty answer, are not asked again.
//
// An error names all answers that can't be understood.
func Set(content []byte, answered map[string]string, open []design.Question) ([]byte, error) {
	if _, err := Read(File, content); err != nil {
		return nil, err
	}
	text, err := decode(File, content)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		text = []byte(heading)
	}
	p := &page{lines: strings.Split(strings.TrimRight(string(text), "\n"), "\n")}
	asked := p.takeOpen()

	var wrong []error
	var all []answer
	for _, id := range slices.Sorted(maps.Keys(answered)) {
		asked[id] = true
		if strings.TrimSpace(answered[id]) == "" {
			continue
		}
		said, err := understood(id, answered[id])
		if err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", id, err))
		}
		all = append(all, said...)
	}
	if len(wrong) > 0 {
		return nil, errors.Join(wrong...)
	}
	for _, one := range all {
		p.part(one, all)
		if err := p.put(one); err != nil {
			return nil, fmt.Errorf("%s: %w", strings.Join(one.path, "."), err)
		}
	}
	p.listOpen(open, asked)

	changed := []byte(strings.Join(p.lines, "\n") + "\n")
	if _, err := Read(File, changed); err != nil {
		return nil, fmt.Errorf("the answers don't fit into what is there, please write them yourself: %w", err)
	}
	if bytes.Contains(utf8Of(content), []byte("\r\n")) {
		changed = bytes.ReplaceAll(changed, []byte("\n"), []byte("\r\n"))
	}
	return changed, nil
}

// Written returns the YAML lines for a question's example answer, or else for its assumption.
func Written(one design.Question) string {
	said := cmp.Or(one.Example, one.Assumed, strings.Join(one.Choices[:min(len(one.Choices), 1)], ""))
	written, err := Set([]byte("#\n"), map[string]string{one.ID: said}, nil)
	if err != nil {
		return "" // it is about something else than the file
	}
	return strings.TrimSpace(strings.TrimPrefix(string(written), "#\n")) + "\n"
}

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

// part gives each of several actions that share an entry one of its own, unless all get the same answer.
func (p *page) part(one answer, all []answer) {
	var document yaml.Node
	if one.path[0] != "actions" || yaml.Unmarshal([]byte(strings.Join(p.lines, "\n")), &document) != nil || len(document.Content) == 0 {
		return
	}
	at := document.Content[0]
	for _, name := range one.path[:2] {
		i := keyOf(at, name)
		if i < 0 {
			return
		}
		key, value := at.Content[i], at.Content[i+1]
		names := shared(key.Value)
		if name == "actions" || len(names) == 1 {
			at = value
			continue
		}
		if !slices.ContainsFunc(names, func(name string) bool { return !one.saidOf(name, all) }) {
			return
		}
		from, to := p.extent(key, value)
		var lines []string
		for i, name := range names {
			if i > 0 {
				lines = append(lines, "")
			}
			lines = append(lines, strings.Replace(p.lines[from], key.Value, name, 1))
			lines = append(lines, p.lines[from+1:to]...)
		}
		p.lines = slices.Replace(p.lines, from, to, lines...)
		return
	}
}

// saidOf reports whether the same is answered for another action.
func (a answer) saidOf(name string, all []answer) bool {
	same := func(a, b entry) bool { return a.is == b.is && a.why == b.why }
	return slices.ContainsFunc(all, func(other answer) bool {
		return len(other.path) == len(a.path) && other.path[1] == name && slices.Equal(other.path[2:], a.path[2:]) && slices.EqualFunc(other.entries, a.entries, same)
	})
}
