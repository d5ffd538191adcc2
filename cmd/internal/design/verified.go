package design

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// recognised gives an action without a consumer the protection that its program has of its own, if that covers all
// the effects that were found.
func (f Facts) recognised(a Action) Action {
	if a.Guard.Is != Nothing || !a.isFrom(document.Program) || a.Recovery.Known() || len(a.Calls)+len(a.Publishes) > 0 {
		return a
	}
	own := Fact[Guard]{Is: Own, Why: "its writes commit with the subscriber’s offset, in the transaction of watermill-sql", From: a.Commit.From}
	if a.Commit.Is != WithOffset {
		held, all := f.constraints(a)
		if !all || len(held.From) == 0 || len(a.Changes) > 0 || a.OtherWrites {
			return a
		}
		own = Fact[Guard]{Is: Own, Why: held.Is + " allows no second row", From: held.From}
	}
	a.Guard, a.Recovery = own, Fact[Recovery]{Is: Recovery{Path: RollBack}, From: a.Guard.From}
	return a
}

// SelfGuarded reports whether the program shows a protection of its own for the action.
func (a Action) SelfGuarded() bool { return a.Guard.Is == Own && weight(a.Recovery.From) == 0 }

// constraints names the unique constraints that a second run of an action meets. all reports whether each of its
// inserts meets one.
func (f Facts) constraints(a Action) (held Fact[string], all bool) {
	var names []string
	all = true
	for _, one := range a.Writes {
		unique, is := f.Stops(one)
		if all = all && is; !is {
			continue
		}
		if name := fmt.Sprintf("%s (%s)", unique.Is.Table, strings.Join(unique.Is.Columns, ", ")); !slices.Contains(names, name) {
			names = append(names, name)
		}
		held.From = sourcesOf(held.From, one.From, unique.From)
	}
	held.Is = "the unique constraint on " + strings.Join(names, " and that on ")
	return held, all
}

// Stops returns the unique constraint that keeps a second run of an insert from adding a row: one on columns that get
// the same values each time.
func (f Facts) Stops(write Fact[Write]) (Fact[Unique], bool) {
	w := write.Is
	same := func(columns []string) bool {
		return len(columns) > 0 && (len(w.Columns) == 0 || within(columns, w.Columns)) &&
			!slices.ContainsFunc(w.Fresh, func(one string) bool { return one == SomeColumn || within([]string{one}, columns) })
	}
	for _, one := range f.Once {
		if one.Is.Held && strings.EqualFold(one.Is.Table, w.Table) && same(one.Is.Columns) && (len(w.Columns) > 0 || w.Conflict) {
			return one, true
		}
	}
	return Fact[Unique]{Is: Unique{w.Table, w.Target, true}, From: write.From}, same(w.Target) && !f.looked()
}

// Atomic reports whether nothing in the program casts doubt on an action's writes committing with its claim.
func (a Action) Atomic() bool {
	return (!a.Commit.Known() || a.Commit.Is == WithClaim) && !a.Wiring.Known()
}

func commit(one Action) []document.Source { return one.Commit.From }
func wiring(one Action) []document.Source { return one.Wiring.From }

// unverified says where the program could not be followed.
func (f Facts) unverified() (all []document.Paragraph) {
	commits := func(how Commit) func(Action) bool {
		return func(one Action) bool { return one.Guard.Is == Transaction && one.Commit.Is == how }
	}
	wired := func(how Wiring) func(Action) bool { return func(one Action) bool { return one.Wiring.Is == how } }
	for _, doubt := range []struct {
		holds  func(Action) bool
		from   func(Action) []document.Source
		format string
	}{
		{commits(NoTransaction), commit, "**That the effects of %s commit with the claim.** No write was found, and no use of its transaction."},
		{commits(Unfollowed), commit, "**That the writes of %s commit with the claim.** They could not be followed to its transaction. " +
			f.ByStore("`postgres.GuardPool` checks this in tests.", "Each must be given the handler’s context.", "", "Each must be given to `dynamodb.Add`.")},
		{wired(ByName), wiring, "**That the consumer protects the handler in %s.** They have the same name, but no link between them was found."},
		{wired(SomeConsumer), wiring, "**Which consumer protects %s.** `OnHandle` selects it at run time."},
		{wired(NoHandler), wiring, "**What is protected by %s.** No handler was found."},
		{func(one Action) bool { return one.NameAssumed }, guard, "**The name of %s.** Only the running program knows it, so a function’s name stands for it here."},
		{Action.rejected, guard, "**That a rejected duplicate counts as a success in %s.** The `INSERT` has no `ON CONFLICT`, so it fails, and may be retried forever."},
	} {
		if some := f.which(doubt.holds); len(some) > 0 {
			all = append(all, sentence(some, doubt.from, doubt.format, these(called(some)...)))
		}
	}
	return slices.Concat(f.twoStores(), all, f.doubted(), f.partly())
}

// doubted names each setting that may or may not apply, with its consumers.
func (f Facts) doubted() (all []document.Paragraph) {
	for _, setting := range union(each(f.Actions, func(one Action) []Fact[string] { return one.Doubted })...) {
		some := f.which(func(one Action) bool {
			return slices.ContainsFunc(one.Doubted, func(own Fact[string]) bool { return own.Is == setting.Is })
		})
		all = append(all, document.Paragraph{From: setting.From, Text: document.Textf(
			"**%s of %s.** Only the running program knows whether `Configure` sets it there.", these(setting.Is), these(called(some)...))})
	}
	return all
}

// rejected reports whether the action relies on a constraint that fails its insert.
func (a Action) rejected() bool {
	return a.SelfGuarded() && a.Commit.Is != WithOffset && slices.ContainsFunc(a.Writes, func(one Fact[Write]) bool { return !one.Is.Conflict })
}

// partly names the protections of actions that have other effects, too.
func (f Facts) partly() (all []document.Paragraph) {
	for _, one := range f.which(Action.bare) {
		if held, _ := f.constraints(one); held.Known() {
			all = append(all, document.Paragraph{From: held.From, Text: document.Textf(
				"**That a duplicate has no other effect in %s.** %s allows no second row.", these(one.Name), capital(held.Is))})
		}
	}
	return all
}

// reliesOn states the protections that a program has of its own.
func (f Facts) reliesOn() document.Paragraph {
	some := f.which(Action.SelfGuarded)
	return sentence(some, guard, "**The program has its own protection for %s.** No effect was found that [it](#actions) does not cover.", these(called(some)...))
}

// outside finds effects of transactional consumers that do not commit with the claim.
func (f Facts) outside() []Finding {
	apart := f.which(func(one Action) bool { return one.Guard.Is == Transaction && one.Commit.Is == Apart })
	stray := f.which(func(one Action) bool { return one.Guard.Is == Transaction && one.Commit.Is == OtherContext })
	sentBy := f.which(func(one Action) bool { return one.Guard.Is == Transaction && one.Commit.Is == ByClient })
	direct := f.which(func(one Action) bool { return one.Guard.Is == Transaction && one.Sends(Directly) })
	return slices.Concat(
		about("pool-in-handler", apart, commit, "**Writes go through a pool in %s.** They commit without the claim, and a redelivery repeats them. Write through the claim’s transaction."),
		about("other-context", stray, commit, "**Writes lack the handler’s context in %s.** They commit without the claim, and a redelivery repeats them. Unless that is meant, pass its context to the driver."),
		about("by-client", sentBy, commit, "**Writes go through the client in %s.** A redelivery repeats them, unless `dynamodb.Guard` refuses them. Give them to `dynamodb.Add`."),
		about("publishes-directly", direct, sent(Directly), f.Worded("**Messages are published outside the transaction in %s.** If COMMIT fails, they announce what has not happened, and are sent again. Publish through the outbox.")),
	)
}

// sent returns the places where an action publishes in one way.
func sent(via Via) func(Action) []document.Source {
	return func(a Action) (from []document.Source) {
		for _, one := range a.Publishes {
			if one.Is.Via == via {
				from = sourcesOf(from, one.From)
			}
		}
		return from
	}
}

func (f Facts) unrelayed() []Finding {
	some := f.which(func(one Action) bool { return one.Sends(Outbox) && len(f.Relays) == 0 })
	return about("no-relay", some, sent(Outbox), "**No relay was found for the messages of %s.** They stay in the outbox, unless another program runs one.")
}

func (f Facts) publishes() document.Paragraph {
	some := f.which(func(one Action) bool { return one.Sends(Outbox) })
	return sentence(some, sent(Outbox), f.Worded("**Messages are published only after COMMIT.** Those of %s go [through the outbox](#effects)."), these(called(some)...))
}

// unguarded says that nothing protects some actions: as a fact if a person has said so, and otherwise as all that
// the program shows.
func unguarded(some []Action) string {
	if slices.ContainsFunc(some, func(one Action) bool { return weight(one.Guard.From) == 0 }) {
		return "**No oncebox consumer was found for %s.** What a duplicate does there is not verified."
	}
	return "**Nothing protects %s.** Every duplicate takes effect."
}
