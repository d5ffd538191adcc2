package design

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// differences collects contradictions between sources. about names the action being merged, or is empty for the system.
type differences struct {
	about string
	found []Finding
}

// origins lists origins by precedence, highest first. Defaults rank next to the program, since they apply unless it
// overrides them.
var origins = []document.Origin{document.Program, document.Known, document.Running, document.Person}

func weight(from []document.Source) int {
	least := len(origins)
	for _, one := range from {
		if at := slices.Index(origins, one.By); at >= 0 {
			least = min(least, at)
		}
	}
	return least
}

// isDefault reports whether a setting has the library's value.
func isDefault(from []document.Source) bool {
	return weight(from) == slices.Index(origins, document.Known)
}

// saying is the wording of one setting in a contradiction: "`billing` keeps claims for 7 days".
type saying[T comparable] struct {
	rule string
	// does is the verb with its object, and value formats either source's value.
	does  string
	value func(T) string
	// agree returns the combined value if other is compatible with first, which has precedence. Optional.
	agree func(first, other Fact[T]) (both T, agree bool)
}

func says[T comparable](rule, does, value string, agree func(first, other Fact[T]) (T, bool)) saying[T] {
	return saying[T]{rule, does, func(is T) string { return fmt.Sprintf(value, is) }, agree}
}

// settle merges the sources' values of one setting. A reason without a value contradicts nothing.
func settle[T comparable](d *differences, say saying[T], said []Fact[T]) Fact[T] {
	said = ordered(said)
	if len(said) == 0 {
		return Fact[T]{}
	}
	var nothing T
	settled := said[0]
	for _, other := range said[1:] {
		both, agree := settled.Is, other.Is == settled.Is || other.Is == nothing && other.Why != ""
		if settled.Is == nothing && settled.Why != "" {
			both, agree = other.Is, true
		}
		if !agree && say.agree != nil {
			both, agree = say.agree(settled, other)
		}
		if agree {
			settled = Fact[T]{both, cmp.Or(other.Why, settled.Why), sourcesOf(settled.From, other.From)}
		} else {
			d.note(say.rule, settled.From, other.From, document.Textf("**%s %s %s, and %s %s.**",
				d.subject(), strings.TrimSpace(say.does+" "+say.value(settled.Is)), placed(settled.From), say.value(other.Is), placed(other.From)))
		}
	}
	return settled
}

// favourite picks a descriptive fact, preferring the answers. It never reports a contradiction.
func favourite[T any](said []Fact[T]) Fact[T] {
	said = ordered(said)
	if len(said) == 0 {
		return Fact[T]{}
	}
	for _, one := range said {
		if weight(one.From) == slices.Index(origins, document.Person) {
			return one
		}
	}
	return said[0]
}

// ordered returns the known facts by precedence.
func ordered[T any](said []Fact[T]) []Fact[T] {
	said = slices.DeleteFunc(slices.Clone(said), func(one Fact[T]) bool { return !one.Known() })
	slices.SortStableFunc(said, func(a, b Fact[T]) int { return cmp.Compare(weight(a.From), weight(b.From)) })
	return said
}

func (d *differences) subject() document.Text {
	if d.about == "" {
		return document.Textf("The system")
	}
	return document.Textf("`%s`", d.about)
}

// note keeps a contradiction, and says what to do about it.
func (d *differences) note(rule string, first, other []document.Source, text document.Text) {
	running, person := weight(other) == 2, weight(other) == 3
	remedy := "Make them agree, or rename one of them."
	switch {
	case person && weight(first) < 2:
		remedy = "The program’s value applies: fix the answer, or the program."
	case person:
		remedy = "The running system’s value applies: fix the answer, or the deployment."
	case running:
		remedy = "Deploy the program, or change it to match the running system."
	}
	d.found = append(d.found, Finding{
		Rule: "differs-" + rule, Differs: true, About: d.about, From: sourcesOf(first, other),
		Text: document.Textf("%s %s", text, remedy),
	})
}

// placed says where something is written.
func placed(from []document.Source) string {
	for _, origin := range origins {
		at := slices.IndexFunc(from, func(one document.Source) bool { return one.By == origin })
		switch {
		case at < 0:
		case origin == document.Known && from[at].File == "":
			return "by default"
		default:
			return "in " + from[at].String()
		}
	}
	return "somewhere"
}

// alike reports whether two names mean the same product, such as "Postgres" and "PostgreSQL 16".
func alike(first, other Fact[string]) (string, bool) {
	a, b := strings.ToLower(first.Is), strings.ToLower(other.Is)
	return first.Is, strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}
