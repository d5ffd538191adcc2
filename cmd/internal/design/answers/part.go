package answers

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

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
