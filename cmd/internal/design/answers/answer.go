package answers

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// answer is a one-line answer, with its path in the file.
type answer struct {
	path []string
	// entries are the values, each with its reason; a text of one's own is one without. None of them is a
	// name of which nothing is said yet.
	entries []entry
	of      form
}

// understood parses a line as the answer to the question with this ID: "7d", "item, cents" or "money: the customer is
// charged twice". A line may yield several answers.
func understood(id, line string) ([]answer, error) {
	path := pathOf(id)
	of, err := formAt(path)
	if err != nil {
		return nil, err
	}
	line = strings.Join(strings.Fields(line), " ")
	if said := id + line; !utf8.ValidString(said) || strings.ContainsFunc(said, unicode.IsControl) { // arrow keys, too
		return nil, errors.New("it contains control characters or invalid UTF-8")
	}
	switch of := of.(type) {
	case text, either:
		return []answer{{path, []entry{{is: unquoted(line)}}, text{}}}, nil
	case entries:
		said, err := of.line(line)
		if err != nil {
			return nil, err
		}
		if last := len(path) - 1; path[last] == "damage" && said[0].why != "" { // it has a shorter form
			return []answer{{append(path[:last:last], said[0].is), []entry{{is: said[0].why}}, text{}}}, nil
		}
		return []answer{{path, said, of}}, nil
	case names:
		return of.line(path, line)
	}
	return nil, errors.New("it has several parts: answer each separately")
}

// line understands values in a line, or only the reason for what the program says.
func (e entries) line(line string) ([]entry, error) {
	r := &reader{}
	said := e.read(r, &yaml.Node{Kind: yaml.ScalarNode, Value: e.spelled(line)})
	switch {
	case len(r.mistakes) == 0 && len(said.entries) > 0:
		return said.entries, nil
	case len(r.mistakes) == 0:
		return nil, errors.New("the answer is empty")
	case e.alone && isSentence.MatchString(line) && strings.IndexAny(line, "0123456789") != 0 && e.value.nearest(line) == "":
		return []entry{{why: line}}, nil
	}
	return nil, errors.New(r.mistakes[0].Text)
}

// spelled puts a colon between a value and its reason, where people have written something else.
func (e entries) spelled(line string) string {
	for _, between := range []string{", ", "; ", " - ", " – ", " — ", ". ", " because "} {
		before, reason, found := strings.Cut(line, between)
		if !found {
			continue
		}
		is, ok := e.value.of(before)
		if ok && (e.value == anything || e.many) {
			ok = isNothing(is) // else it is the first of several
		}
		if ok {
			return is + ": " + strings.TrimPrefix(reason, "because ")
		}
	}
	return line
}

// line understands names in a line, each with its values if it has some: "charge, refund", "invoice: order_id".
func (n names) line(path []string, line string) (all []answer, err error) {
	values, valued := n.each.(entries)
	between := ","
	if valued {
		between = ";"
	}
	for _, one := range strings.Split(line, between) {
		name, rest, _ := strings.Cut(one, ":")
		named := answer{path: append(path[:len(path):len(path)], unquoted(name)), of: n.each}
		if valued && strings.TrimSpace(rest) == "" {
			return nil, errors.New("expected a name, a colon and a value")
		}
		if valued {
			if named.entries, err = values.line(strings.TrimSpace(rest)); err != nil {
				return nil, err
			}
		}
		if unquoted(name) == "" || !valued && rest != "" {
			return nil, errors.New("expected names separated by commas")
		}
		all = append(all, named)
	}
	return all, nil
}

// node is the answer as YAML, joined with what stands there already.
func (a answer) node(there *yaml.Node) *yaml.Node {
	values, valued := a.of.(entries)
	switch {
	case len(a.entries) == 0:
		return there
	case !valued:
		return scalarNode(a.entries[0].is)
	}
	return values.node(values.joined(values.read(&reader{}, there).entries, a.entries))
}

// joined are entries that were there, with those that are new.
func (e entries) joined(there, fresh []entry) []entry {
	if !e.many && len(there) > 0 && len(fresh) > 0 {
		one := fresh[0]
		if one.is == "" {
			one.is = there[0].is
		}
		if one.why == "" && one.is == there[0].is {
			one.why = there[0].why
		}
		return []entry{one}
	}
	for _, one := range fresh {
		known := false
		for i := range there {
			if there[i].is == one.is {
				known = true
				if one.why != "" {
					there[i].why = one.why
				}
			}
		}
		if !known {
			there = append(there, one)
		}
	}
	return there
}

// node writes entries in the shortest form that says all of them.
func (e entries) node(all []entry) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	reasons := &yaml.Node{Kind: yaml.MappingNode}
	reasoned := false
	for _, one := range all {
		if one.is == "" {
			if e.sentence() && isSentence.MatchString(one.why) {
				return scalarNode(one.why)
			}
			one.is = "why"
		}
		list.Content = append(list.Content, scalarNode(one.is))
		why := emptyNode()
		if one.why != "" {
			why, reasoned = scalarNode(one.why), true
		}
		reasons.Content = append(reasons.Content, scalarNode(one.is), why)
	}
	switch {
	case reasoned:
		return reasons
	case len(list.Content) == 1:
		return list.Content[0]
	}
	return list
}

func scalarNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

func emptyNode() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"} }
