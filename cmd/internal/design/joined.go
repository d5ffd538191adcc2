package design

import (
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

var contended = says[Contended]("second-try", "sets second-try", "to %s", nil)

// moreThanSeen lets the answers name a larger deployment than the database has seen.
func moreThanSeen(first, other Fact[Runs]) (Runs, bool) {
	size := []Runs{OneServer, SeveralServers, SeveralRegions}
	return other.Is, weight(first.From) == 2 && slices.Index(size, first.Is) < slices.Index(size, other.Is)
}

func lasts(rule, does, value string) saying[time.Duration] {
	return saying[time.Duration]{rule, does, func(is time.Duration) string { return value + " " + Lasting(is) }, nil}
}

// joined merges the entries of one action.
func joined(entries []Action, d *differences) Action {
	slices.SortStableFunc(entries, func(a, b Action) int { return weight(a.sources()) - weight(b.sources()) })
	one := entries[0]
	if len(entries) == 1 {
		return one
	}
	d.about = one.Name
	defer func() { d.about = "" }()
	listed := func(first, other Fact[string]) (string, bool) { // one function may take several topics
		both := first.Is
		if !slices.Contains(strings.Split(both, ", "), other.Is) {
			both += ", " + other.Is
		}
		return both, true
	}
	texts := func(of func(Action) Fact[string]) []Fact[string] { return each(entries, of) }
	times := func(of func(Action) Fact[time.Duration]) []Fact[time.Duration] { return each(entries, of) }
	for _, other := range entries[1:] {
		if one.Kind == "" {
			one.Kind = other.Kind
		}
		one.Places = sourcesOf(one.Places, other.Places)
		if len(one.Steps) == 0 {
			one.RolledBack = other.RolledBack
		}
		one.Steps = d.steps(one, other)
	}
	one.Guard = settle(d, guarded, each(entries, func(a Action) Fact[Guard] { return a.Guard }))
	one.Observes = settle(d, observing, each(entries, func(a Action) Fact[bool] { return a.Observes }))
	one.Does = favourite(texts(func(a Action) Fact[string] { return a.Does }))
	one.Route = settle(d, says("route", "answers", "%s", listed), texts(func(a Action) Fact[string] { return a.Route }))
	one.Topic = settle(d, says("topic", "reads", "%s", listed), texts(func(a Action) Fact[string] { return a.Topic }))
	one.Broker = settle(d, says("broker", "gets messages", "from %s", alike), texts(func(a Action) Fact[string] { return a.Broker }))
	one.Damage = favourite(each(entries, func(a Action) Fact[Damage] { return a.Damage }))
	one.Again = union(each(entries, func(a Action) []Fact[Sender] { return a.Again })...)
	one.Key = key(each(entries, func(a Action) Fact[Key] { return a.Key }))
	for _, other := range entries {
		if one.MakerAssumed && !other.MakerAssumed && other.Key.Is.By != "" {
			one.Key.Is.By, one.MakerAssumed = other.Key.Is.By, false
		}
	}
	one.Scope = settle(d, says[Scope]("scope", "has keys", "for %s", nil), each(entries, func(a Action) Fact[Scope] { return a.Scope }))
	one.Fingerprint = settle(d, comparing, each(entries, func(a Action) Fact[bool] {
		if (one.Commands || one.Served) && one.Fingerprint.Known() && !one.Fingerprint.Is && weight(a.Fingerprint.From) == 2 {
			return Fact[bool]{} // such consumers report a fingerprint even if they compare no content
		}
		return a.Fingerprint
	}))
	one.Compared = d.fields(entries)
	one.Ignored = union(each(entries, func(a Action) []Fact[string] { return a.Ignored })...)
	one.Recovery = settle(d, recovering, each(entries, func(a Action) Fact[Recovery] { return a.Recovery }))
	one.Lease = settle(d, lasts("lease", "has a lease", "of"), times(func(a Action) Fact[time.Duration] { return a.Lease }))
	one.Timeout = settle(d, lasts("timeout", "may run", "for"), times(func(a Action) Fact[time.Duration] { return a.Timeout }))
	keeps := lasts("retention", "keeps claims", "for")
	keeps.agree = func(_, other Fact[time.Duration]) (time.Duration, bool) { return other.Is, entries[0].raised(other) }
	one.Retention = settle(d, keeps, times(func(a Action) Fact[time.Duration] { return a.Retention }))
	one.Horizon = settle(d, lasts("horizon", "expects duplicates", "for"), times(func(a Action) Fact[time.Duration] { return a.Horizon }))
	one.Answers = settle(d, says("answers", "keeps", "%s of its answers", alike), texts(func(a Action) Fact[string] { return a.Answers }))
	one.Sealed = settle(d, sealing, each(entries, func(a Action) Fact[bool] { return a.Sealed }))
	one.Writes = writes(each(entries, func(a Action) []Fact[Write] { return a.Writes }))
	one.Changes = union(each(entries, func(a Action) []Fact[string] { return a.Changes })...)
	one.Calls = calls(each(entries, func(a Action) []Fact[string] { return a.Calls }))
	one.Deals = union(each(entries, func(a Action) []Fact[Deal] { return a.Deals })...)
	return one
}

// raised reports whether the action's consumer may have raised its retention to the one that it reports.
func (a Action) raised(to Fact[time.Duration]) bool {
	return (a.Served || a.Kind == Message) && !a.Horizon.Known() && weight(to.From) == 2 && to.Is > a.Retention.Is
}

// calls merges the providers of all sources. "stripe" in the answers means the Stripe API that the program calls.
func calls(said [][]Fact[string]) []Fact[string] {
	all := union(said...)
	return slices.DeleteFunc(slices.Clone(all), func(one Fact[string]) bool {
		return weight(one.From) == 3 && slices.ContainsFunc(all, func(other Fact[string]) bool {
			return weight(other.From) < 3 && Company(other.Is) == Company(one.Is)
		})
	})
}

var (
	guarded = saying[Guard]{"guard", "is protected", func(is Guard) string {
		return map[Guard]string{Nothing: "by nothing", Transaction: "by a transaction", Lease: "by a lease", Steps: "as a saga", Own: "by something else"}[is]
	}, func(first, other Fact[Guard]) (Guard, bool) { return Own, first.Is == Nothing && other.Is == Own }}
	observing = either("mode", "only observes", "blocks duplicates")
	comparing = either("fingerprint", "compares contents", "compares nothing")
	sealing   = either("sealed", "encrypts answers", "stores answers in clear text")

	// The database stores the path, but not its window.
	recovering = saying[Recovery]{"recovery", "is recovered", func(is Recovery) string {
		if is.Path == Repeat && is.Window > 0 {
			return "by the path “repeat”, for " + Lasting(is.Window) + ","
		}
		return "by the path “" + string(is.Path) + "”"
	}, func(first, other Fact[Recovery]) (Recovery, bool) {
		both := Recovery{first.Is.Path, max(first.Is.Window, other.Is.Window)}
		return both, first.Is.Path == other.Is.Path && (first.Is.Window == 0 || other.Is.Window == 0)
	}}
)

func either(rule, yes, no string) saying[bool] {
	return saying[bool]{rule, "", func(is bool) string {
		if is {
			return yes
		}
		return no
	}, nil}
}

// key joins what is known of a key: a program shows how it is made, a person who makes it.
func key(said []Fact[Key]) (all Fact[Key]) {
	for i, one := range ordered(said) {
		if i == 0 {
			all = one
			continue
		}
		fill(&all.Is.How, one.Is.How)
		fill(&all.Is.Example, one.Is.Example)
		fill(&all.Is.By, one.Is.By)
		fill(&all.Is.Bits, one.Is.Bits)
		fill(&all.Why, one.Why)
		all.From = sourcesOf(all.From, one.From)
	}
	return all
}

func fill[T comparable](field *T, with T) {
	var empty T
	if *field == empty {
		*field = with
	}
}

func writes(said [][]Fact[Write]) (all []Fact[Write]) {
	for _, one := range slices.Concat(said...) {
		same := func(held Fact[Write]) bool {
			return held.Is.Table == one.Is.Table && slices.Equal(held.Is.Columns, one.Is.Columns) && held.Is.Conflict == one.Is.Conflict && held.Is.Tx == one.Is.Tx
		}
		if at := slices.IndexFunc(all, same); at >= 0 {
			all[at].From = sourcesOf(all[at].From, one.From)
			continue
		}
		all = append(all, one)
	}
	return all
}

// fields merges the compared fields. If the program lists any, its list is complete, and the answers only add reasons.
func (d *differences) fields(entries []Action) []Fact[string] {
	all := union(each(entries, func(a Action) []Fact[string] { return a.Compared })...)
	if !slices.ContainsFunc(all, func(one Fact[string]) bool { return weight(one.From) < 3 }) {
		return all
	}
	return slices.DeleteFunc(all, func(one Fact[string]) bool {
		if weight(one.From) < 3 {
			return false
		}
		d.note("fields", entries[0].sources()[:1], one.From,
			document.Textf("**%s does not compare %s, which is listed %s.**", d.subject(), these(one.Is), placed(one.From)))
		return true
	})
}

// steps are those of the program, if it has any.
func (d *differences) steps(one, other Action) []Step {
	if len(one.Steps) == 0 {
		return other.Steps
	}
	plain := func(steps []Step) []Step {
		return each(steps, func(step Step) Step { step.By = ""; return step })
	}
	if len(other.Steps) > 0 && !slices.Equal(plain(one.Steps), plain(other.Steps)) {
		names := func(steps []Step) string {
			return strings.Join(each(steps, func(step Step) string { return step.Name }), ", ")
		}
		text := document.Textf("**%s has different steps %s than %s**: %s, and %s.", d.subject(), placed(one.sources()), placed(other.sources()), names(one.Steps), names(other.Steps))
		if names(one.Steps) == names(other.Steps) {
			text = document.Textf("**%s has the same steps %s as %s, but with different settings.**", d.subject(), placed(one.sources()), placed(other.sources()))
		}
		d.note("steps", one.sources(), other.sources(), text)
	}
	return one.Steps
}

// sources are all places that say something of the action, some of them several times.
func (a Action) sources() []document.Source {
	all := [][]document.Source{
		a.Places, a.Guard.From, a.Observes.From, a.Does.From, a.Route.From, a.Topic.From, a.Broker.From, a.Damage.From, a.Key.From, a.Scope.From,
		a.Fingerprint.From, a.Recovery.From, a.Lease.From, a.Timeout.From, a.Retention.From, a.Horizon.From, a.Answers.From, a.Sealed.From,
	}
	for _, one := range slices.Concat(a.Compared, a.Ignored, a.Calls, a.Changes) {
		all = append(all, one.From)
	}
	for _, one := range a.Again {
		all = append(all, one.From)
	}
	for _, one := range a.Writes {
		all = append(all, one.From)
	}
	return slices.Concat(all...)
}
