package answers

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// facts are what a file says.
func (r *reader) facts(whole said) design.Facts {
	stack := whole.fields["stack"]
	facts := design.Facts{
		System:    one(r, whole.fields["system"], as[string]),
		Language:  one(r, stack.fields["language"], as[string]),
		Framework: one(r, stack.fields["framework"], as[string]),
		Database:  one(r, stack.fields["database"], as[string]),
		Broker:    one(r, stack.fields["broker"], as[string]),
		Runs:      one(r, whole.fields["runs"], as[design.Runs]),
		SecondTry: one(r, whole.fields["second-try"], as[design.Contended]),
	}
	for _, action := range whole.fields["actions"].named {
		facts.Actions = append(facts.Actions, r.action(action))
	}
	for _, table := range whole.fields["once"].named {
		unique := design.Unique{Table: table.name}
		for _, column := range table.said.entries {
			unique.Columns = append(unique.Columns, column.is)
		}
		facts.Once = append(facts.Once, known(r, entry{at: table.at}, unique))
	}
	return facts
}

func (r *reader) action(of named) design.Action {
	says := of.said.fields
	action := design.Action{
		Name:      of.name,
		Guard:     one(r, says["protected-by"], as[design.Guard]),
		Does:      one(r, says["does"], as[string]),
		Damage:    r.damage(says),
		Again:     all(r, says["repeated-by"], as[design.Sender]),
		Key:       r.key(says["key"]),
		Scope:     one(r, says["scope"], as[design.Scope]),
		Compared:  all(r, says["compare"], as[string]),
		Ignored:   r.listed(says["ignore"]),
		Recovery:  one(r, says["recovery"], recovering),
		Lease:     one(r, says["lease"], lasting),
		Timeout:   one(r, says["timeout"], lasting),
		Retention: one(r, says["retention"], lasting),
		Horizon:   one(r, says["repeated-for"], lasting),
		Answers:   one(r, says["answers"], as[string]),
		Calls:     r.listed(says["calls"]),
	}
	if kind := says["kind"].entries; len(kind) > 0 {
		action.Kind = design.Kind(kind[0].is)
	}
	if action.Guard.Known() && action.Guard.Is == "" {
		action.Guard.Is = design.Own // a sentence that says what it is
	}
	if len(action.Compared) > 0 {
		first := action.Compared[0]
		action.Fingerprint = design.Fact[bool]{Is: true, From: first.From}
		if isNothing(first.Is) {
			action.Fingerprint, action.Compared = design.Fact[bool]{Why: first.Why, From: first.From}, nil
		}
	}
	return action
}

// isNothing reports whether people have said that there is none.
func isNothing(text string) bool {
	return strings.EqualFold(text, "nothing") || strings.EqualFold(text, "none")
}

// listed returns the free-text entries, except "nothing".
func (r *reader) listed(says said) []design.Fact[string] {
	if len(says.entries) == 1 && isNothing(says.entries[0].is) {
		return nil
	}
	return all(r, says, as[string])
}

// damage is what a line like "money: the customer is charged twice" says, or the longer "damage".
func (r *reader) damage(says map[string]said) (damage design.Fact[design.Damage]) {
	if whole := says["damage"]; len(whole.entries) > 0 {
		first := whole.entries[0]
		damage = known(r, first, design.Damage{Kind: design.Cost(first.is), Text: first.why})
		damage.Why = ""
	}
	for _, cost := range costs.words {
		said, is := says[cost]
		switch {
		case !is:
		case damage.Known():
			r.wrong(said.at, "the cost is already given in line %d: keep only the worst", damage.From[0].Line)
		default:
			damage = known(r, entry{at: said.at}, design.Damage{Kind: design.Cost(cost)})
			if len(said.entries) > 0 {
				damage.Is.Text = sentenced(said.entries[0].is)
			}
		}
	}
	return damage
}

func (r *reader) key(says said) design.Fact[design.Key] {
	if len(says.entries) > 0 {
		return known(r, says.entries[0], design.Key{How: says.entries[0].is})
	}
	if len(says.fields) == 0 {
		return design.Fact[design.Key]{}
	}
	word := func(field string) string {
		if entries := says.fields[field].entries; len(entries) > 0 {
			return entries[0].is
		}
		return ""
	}
	chance, _ := strconv.Atoi(strings.TrimRight(word("bits"), " \u00a0\u2009\u202fbitsBITS"))
	return known(r, entry{at: says.at}, design.Key{
		How: word("of"), Example: word("example"), By: design.Maker(word("by")), Bits: chance,
	})
}

// recovering is a recovery as the file has it: "roll back", or "repeat within 23h".
func recovering(text string) design.Recovery {
	for _, path := range []design.Path{design.RollBack, design.Repeat, design.Ask, design.Decide, design.Abandon, design.Resume} {
		if regexp.MustCompile("^" + anyCase(string(path))).MatchString(text) {
			return design.Recovery{Path: path, Window: lasting(text)}
		}
	}
	return design.Recovery{}
}

func as[T ~string](text string) T { return T(text) }

// one is the only entry of a place as a fact.
func one[T any](r *reader, says said, is func(string) T) design.Fact[T] {
	if len(says.entries) == 0 {
		return design.Fact[T]{}
	}
	return all(r, says, is)[0]
}

// all are the entries of a place as facts.
func all[T any](r *reader, says said, is func(string) T) (facts []design.Fact[T]) {
	for _, one := range says.entries {
		facts = append(facts, known(r, one, is(one.is)))
	}
	return facts
}

func known[T any](r *reader, from entry, is T) design.Fact[T] {
	return design.Fact[T]{
		Is: is, Why: sentenced(from.why),
		From: []document.Source{{By: document.Person, File: r.file, Line: from.at.Line}},
	}
}

// sentenced is a sentence without its full stop, as documents put it in theirs.
func sentenced(text string) string {
	if strings.HasSuffix(text, "..") {
		return text
	}
	return strings.TrimSuffix(text, ".")
}
