package design

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// New checks the facts and derives a plan from them.
func New(facts Facts) Plan {
	facts.Actions = slices.Clone(facts.Actions)
	for i, one := range facts.Actions {
		facts.Actions[i] = facts.recognised(one)
	}
	slices.SortStableFunc(facts.Actions, func(a, b Action) int {
		return cmp.Or(cmp.Compare(a.price(), b.price()), compareBool(a.priced(), b.priced()), compareBool(a.bare(), b.bare()), cmp.Compare(a.Name, b.Name))
	})
	plan := Plan{Questions: facts.questions()}
	for i, one := range facts.Actions {
		facts.Actions[i].Kind = one.kind()
	}
	plan.Decided, plan.Open, plan.Assumed = facts.decided(), facts.open(), facts.assumed()
	plan.Unverified, plan.Unmet, plan.Build = facts.unverified(), facts.unmet(), facts.build()
	for i, one := range facts.Actions {
		facts.Actions[i].Again = one.again()
	}
	plan.Facts = facts
	return plan
}

// compareBool puts what is true first.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// price ranks the cost of a second run, with 0 as the highest. Without an answer, a call to a payment provider counts
// as costing money.
func (a Action) price() int {
	costs := []Cost{Money, Records, "", Patience, None}
	switch {
	case a.Damage.Known():
		return slices.Index(costs, a.Damage.Is.Kind)
	case a.pays():
		return 0
	case len(a.Writes)+len(a.Changes) > 0 || a.dear():
		return 1
	}
	return 2
}

var (
	words = regexp.MustCompile(`\p{Lu}?\p{Ll}+`)
	money = regexp.MustCompile(`^(pay(ment|out)?|refund|charge|bill(ing)?|invoice|transfer|withdraw(al)?|debit|credit)s?$`)
)

// priced reports whether more is known of what a second run costs than that it writes something.
func (a Action) priced() bool { return a.Damage.Known() || a.pays() || a.dear() }

// dear reports whether the action's cost is unspecified and its name suggests money. It may pay through an unknown
// client.
func (a Action) dear() bool {
	return !a.Damage.Known() && slices.ContainsFunc(words.FindAllString(a.Name, -1), func(word string) bool {
		return money.MatchString(strings.ToLower(word))
	})
}

// pays reports whether it calls a payment provider.
func (a Action) pays() bool {
	return slices.ContainsFunc(a.Calls, func(one Fact[string]) bool { _, known := Profile(one.Is); return known })
}

// bare reports whether nothing protects it, though a second run would do harm.
func (a Action) bare() bool {
	return a.Guard.Known() && a.Guard.Is == Nothing && a.Damage.Is.Kind != None
}

// built reports whether the action has a guard, even one that only observes. If its guard is unknown, it counts as not
// built.
func (a Action) built() bool {
	return a.Guard.Known() && a.Guard.Is != Nothing
}

// enforced reports whether duplicates are blocked.
func (a Action) enforced() bool {
	return a.built() && !a.Observes.Is
}

// inGo reports whether the library can be used as it is.
func (f Facts) inGo() bool {
	if !f.Language.Known() {
		return slices.ContainsFunc(f.Actions, func(one Action) bool { return one.isFrom(document.Program) })
	}
	return strings.EqualFold(f.Language.Is, "Go")
}

// looked reports whether the database was read, and not only the program.
func (f Facts) looked() bool {
	running := func(from []document.Source) bool {
		return slices.ContainsFunc(from, func(place document.Source) bool { return place.By == document.Running })
	}
	return running(f.Schema.From) || running(f.Sweeps.From) ||
		slices.ContainsFunc(f.Once, func(one Fact[Unique]) bool { return running(one.From) }) ||
		slices.ContainsFunc(f.Actions, func(one Action) bool { return one.isFrom(document.Running) })
}

// which are the actions of which something holds.
func (f Facts) which(holds func(Action) bool) (some []Action) {
	for _, one := range f.Actions {
		if holds(one) {
			some = append(some, one)
		}
	}
	return some
}

// imports reports whether the program uses a package, by the end of its path.
func (f Facts) imports(path string) bool {
	return slices.ContainsFunc(f.Imports, func(one Fact[string]) bool { return strings.HasSuffix(one.Is, path) })
}
