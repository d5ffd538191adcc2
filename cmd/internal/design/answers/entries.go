package answers

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// entries are one value or several, each with its reason if there is one:
//
//	retention: 7d
//	retention: {7d: a bug shipped on Friday is found by then}
//	repeated-by: [double-click, client-retry]
//	compare:
//	  cents: another amount is another payment
type entries struct {
	value *value
	// many says that there may be several.
	many bool
	// alone says that a reason may stand without a value, since the program has that: `why: …`, or just the
	// sentence where no measure is expected.
	alone bool
}

func (e entries) sentence() bool { return e.alone && !e.value.measured }

// entry is something that was said, with its reason. A reason alone has no is.
type entry struct {
	at      *yaml.Node
	is, why string
}

func (e entries) read(r *reader, at *yaml.Node) said {
	var found []entry
	switch at.Kind {
	case yaml.MappingNode:
		found = e.pairs(r, at)
	case yaml.SequenceNode:
		if !e.many {
			r.wrong(at, "expected one value, not a list")
			return said{}
		}
		for _, one := range at.Content {
			switch one = r.resolve(one); one.Kind {
			case yaml.SequenceNode:
				r.wrong(one, "a list within a list: one is enough")
			case yaml.MappingNode:
				found = append(found, e.pairs(r, one)...)
			default:
				found = append(found, e.pieces(r, one, []string{r.words(one)})...)
			}
		}
	default:
		found = e.pieces(r, at, e.split(r.words(at)))
	}
	if len(found) > 1 && !e.many {
		r.wrong(found[1].at, "only one value is allowed, and `%s` is already given", short(found[0].is))
	}
	var whole said
	for _, one := range found {
		if !slices.ContainsFunc(whole.entries, func(other entry) bool { return other.is == one.is }) {
			whole.entries = append(whole.entries, one)
		}
	}
	return whole
}

// pairs are lines of a value and its reason.
func (e entries) pairs(r *reader, at *yaml.Node) (found []entry) {
	for _, pair := range r.pairs(at) {
		if pair.value.Kind != yaml.ScalarNode {
			r.wrong(pair.value, "expected a reason, as text")
			continue
		}
		why := r.words(pair.value)
		if is, ok := e.value.of(pair.key.Value); ok && !(e.alone && pair.key.Value == "why") {
			found = append(found, entry{pair.key, is, why})
		} else if e.alone && pair.key.Value == "why" {
			found = append(found, entry{pair.key, "", why})
		} else {
			r.wrong(pair.key, "%s", e.unknown(pair.key.Value))
		}
	}
	return found
}

// split are the values in a line: "item, cents", or "item: another thing; cents: another price".
func (e entries) split(line string) []string {
	switch {
	case !e.many:
		return []string{line}
	case strings.Contains(line, ": "), strings.Contains(line, ";"):
		return strings.Split(line, ";")
	}
	return strings.Split(line, ",")
}

// pieces are values as texts, each with its reason after a colon if there is one.
func (e entries) pieces(r *reader, at *yaml.Node, texts []string) (found []entry) {
	for _, text := range texts {
		before, after, _ := strings.Cut(text, ": ")
		if strings.TrimSpace(text) == "" {
			continue
		}
		if is, ok := e.value.of(before); ok {
			found = append(found, entry{at, is, unquoted(after)})
		} else if e.sentence() && isSentence.MatchString(text) {
			found = append(found, entry{at, "", unquoted(text)})
		} else {
			r.wrong(at, "%s", e.unknown(text))
		}
	}
	return found
}

// unknown says what to write instead.
func (e entries) unknown(text string) string {
	if strings.TrimSpace(text) == "" || e.value == anything {
		return "something is missing before the colon"
	}
	if e.alone && !e.sentence() && len(strings.Fields(text)) > 2 && strings.IndexAny(text, "0123456789") != 0 {
		e.alone = false
		return e.unknown(text) + ". A reason for what the program does begins with `why:`"
	}
	if e.value.none != nil {
		if special := e.value.none(unquoted(text)); special != "" {
			return special
		}
	}
	unknown := "`" + short(text) + "` is unknown: "
	if meant := e.value.nearest(text); meant != "" {
		return unknown + "did you mean `" + meant + "`?"
	}
	if e.sentence() {
		return unknown + "write " + quoted(e.value.words) + ", or a reason of several words"
	}
	return unknown + "write " + quoted(e.value.words)
}
