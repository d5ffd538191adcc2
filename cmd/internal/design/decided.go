package design

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// mostDecided is how many sentences a reader takes in at once.
const mostDecided = 7

// decided are the key decisions: a sentence for each way of recovery that occurs, and what clients notice.
func (f Facts) decided() (all []document.Paragraph) {
	for _, sentence := range []func(Facts) document.Paragraph{
		Facts.commits, Facts.reliesOn, Facts.repeatsPayments, Facts.decidesTransfers, Facts.decides, Facts.undoes, Facts.asks, Facts.abandons,
		Facts.answersAgain, Facts.repeats, Facts.remembers, Facts.refuses, Facts.publishes,
	} {
		if one := sentence(f); len(one.Text) > 0 && len(all) < mostDecided {
			all = append(all, one)
		}
	}
	return all
}

// recovered returns the actions with this recovery path, enforced or planned in the answers. It omits actions that are
// protected by other means than oncebox.
func (f Facts) recovered(path Path, also func(Action) bool) []Action {
	return f.which(func(one Action) bool {
		planned := slices.ContainsFunc(one.Recovery.From, func(place document.Source) bool { return place.By == document.Person })
		return one.Recovery.Known() && one.Recovery.Is.Path == path && one.Guard.Is != Own && (one.enforced() || planned) && also(one)
	})
}

func whatever(Action) bool { return true }

// sentence returns a paragraph about some actions with its sources, or an empty one if there are no actions.
func sentence(about []Action, from func(Action) []document.Source, format string, args ...any) document.Paragraph {
	if len(about) == 0 {
		return document.Paragraph{}
	}
	return document.Paragraph{Text: document.Textf(format, args...), From: where(about, from)}
}

// where returns the sources of as many actions as a sentence can name.
func where(about []Action, from func(Action) []document.Source) (places []document.Source) {
	for _, one := range about[:min(len(about), few+1)] {
		places = sourcesOf(places, from(one))
	}
	return places
}

func guard(one Action) []document.Source    { return one.Guard.From }
func keyed(one Action) []document.Source    { return one.Key.From }
func recovery(one Action) []document.Source { return sourcesOf(one.Guard.From, one.Recovery.From) }

func (f Facts) commits() document.Paragraph {
	some := f.recovered(RollBack, Action.Atomic)
	return sentence(some, recovery,
		"**A write commits with its claim,** the %s that marks it as done. In %s they share [one transaction](#partial-failure): both commit, or neither.",
		f.ByStore("row", "document", "item"), these(called(some)...))
}

// repeatsPayments tells for how long a call to a provider is made again. Of several providers it names the one
// whose memory sets the limit; those that forget earlier are findings.
func (f Facts) repeatsPayments() document.Paragraph {
	type trial struct {
		of             Action
		length, memory time.Duration
		company        string
		from           []document.Source
	}
	var all []trial
	for _, one := range f.recovered(Repeat, Action.pays) {
		for _, call := range one.Calls {
			if profile, known := Profile(call.Is); known && min(one.Recovery.Is.Window, limit(profile)) > 0 {
				all = append(all, trial{one, min(one.Recovery.Is.Window, limit(profile)), profile.Window, Company(call.Is), call.From})
			}
		}
	}
	if len(all) == 0 {
		return document.Paragraph{}
	}
	first := slices.MinFunc(all, func(a, b trial) int {
		return cmp.Or(cmp.Compare(b.length, a.length), cmp.Compare(a.memory, b.memory))
	})
	return sentence([]Action{first.of}, func(one Action) []document.Source { return sourcesOf(one.Recovery.From, first.from) },
		"**A payment is retried with its original key for at most %s.** %s forgets keys after %s; after that, the [same call](#providers) could pay twice.%s",
		Lasting(first.length), capital(first.company), Lasting(first.memory), sooner(first.of))
}

// sooner names the limit that may end the retries of an action before its window does.
func sooner(one Action) document.Text {
	if limit := one.AttemptLimit(); limit != nil {
		return document.Textf(" After %s, `%s` parks it sooner.", limit, one.Name)
	}
	return nil
}

func isTransfer(one Action) bool {
	return slices.ContainsFunc(one.Calls, func(call Fact[string]) bool {
		return strings.HasPrefix(call.Is, "bank")
	})
}

func (f Facts) decidesTransfers() document.Paragraph {
	return sentence(f.recovered(Decide, isTransfer), recovery,
		"**A bank transfer is never retried automatically.** The bank would pay twice. After a crash, an [operator](#partial-failure) checks the bank statement.")
}

func (f Facts) decides() document.Paragraph {
	some := f.recovered(Decide, func(one Action) bool { return !isTransfer(one) })
	return sentence(some, recovery, "**There is no automatic retry of %s.** After a crash, an [operator](#partial-failure) determines the outcome.", these(called(some)...))
}

func (f Facts) asks() document.Paragraph {
	some := f.recovered(Ask, whatever)
	return sentence(some, recovery, "**After a crash, the outcome is looked up first.** Nothing is retried in %s until the remote service reports it.", these(called(some)...))
}

func (f Facts) repeats() document.Paragraph {
	some := f.recovered(Repeat, func(one Action) bool { return !one.pays() && one.Recovery.Is.Window > 0 })
	if len(some) == 0 {
		return document.Paragraph{}
	}
	length := some[0].Recovery.Is.Window
	some = slices.DeleteFunc(some, func(one Action) bool { return one.Recovery.Is.Window != length })
	return sentence(some, recovery, "**After a crash %s may run again with the same key, for %s.** After that, the intent [is parked for an operator](#partial-failure).%s", these(called(some)...), Lasting(length), sooner(some[0]))
}

func (f Facts) abandons() document.Paragraph {
	some := f.recovered(Abandon, whatever)
	return sentence(some, recovery, "**Work interrupted by a crash is abandoned in %s.** It never runs again, whether or not it took effect.", these(called(some)...))
}

// refuses tells what becomes of messages whose key came with other content before.
func (f Facts) refuses() document.Paragraph {
	some := f.which(func(one Action) bool { return one.Kind == Message && one.enforced() && one.Fingerprint.Is })
	return sentence(some, func(one Action) []document.Source { return one.Fingerprint.From },
		"**A message that reuses a key with different content is dead-lettered.** Content is [compared](#fingerprints) in %s.", these(called(some)...))
}

// undoes describes the compensations of the costliest saga.
func (f Facts) undoes() document.Paragraph {
	some := f.which(func(one Action) bool {
		return slices.ContainsFunc(one.Steps, func(step Step) bool { return step.Undo != "" })
	})
	if len(some) == 0 {
		return document.Paragraph{}
	}
	var undone []document.Text
	for _, step := range slices.Backward(some[0].Steps) {
		if step.Undo != "" && len(undone) < few {
			undone = append(undone, document.Textf("`%s`", step.Name))
		}
	}
	way := document.Textf("%s is compensated", undone[0])
	if len(undone) > 1 {
		way = document.Textf("first %s", undone[0])
		for _, step := range undone[1:] {
			way = document.Textf("%s, then %s", way, step)
		}
	}
	return sentence(some[:1], recovery, "**When %s fails, completed steps are compensated in reverse order:** %s. If that is [not possible](#sagas), the saga is parked for an operator.", these(some[0].Name), way)
}

func (f Facts) answersAgain() document.Paragraph {
	some := f.which(func(one Action) bool { return one.Kind == Request && one.enforced() && one.Answers.Is == "full" })
	refused := document.Text{}
	if len(some) > 0 && !slices.ContainsFunc(some, func(one Action) bool { return !one.Fingerprint.Is }) {
		refused = document.Textf(" The same key with different content is [refused](#fingerprints).")
	}
	return sentence(some, func(one Action) []document.Source {
		return sourcesOf(one.Guard.From, one.Answers.From, one.Fingerprint.From)
	},
		"**A second click has no second effect.** It gets the first request’s answer, once that is available.%s", refused)
}

// remembers states the most common retention, and the longest.
func (f Facts) remembers() document.Paragraph {
	some := f.which(func(one Action) bool { return one.enforced() && one.Retention.Is > 0 })
	if len(some) == 0 {
		return document.Paragraph{}
	}
	often := make(map[time.Duration]int)
	for _, one := range some {
		often[one.Retention.Is]++
	}
	usual := slices.MaxFunc(some, func(a, b Action) int {
		return cmp.Or(cmp.Compare(often[a.Retention.Is], often[b.Retention.Is]), cmp.Compare(b.Retention.Is, a.Retention.Is))
	}).Retention.Is
	longest := slices.MaxFunc(some, func(a, b Action) int { return cmp.Compare(a.Retention.Is, b.Retention.Is) })
	some = slices.DeleteFunc(some, func(one Action) bool { return one.Retention.Is != usual })
	var late time.Duration
	messages := slices.DeleteFunc(slices.Clone(some), func(one Action) bool { return one.Kind != Message })
	if !slices.ContainsFunc(messages, func(one Action) bool { return one.Horizon.Is == 0 }) {
		for _, one := range messages {
			late = max(late, one.Horizon.Is)
		}
	}
	text := document.Textf("**Completed operations are remembered for %s.**", Lasting(usual))
	if late > 0 && late < usual {
		text = document.Textf("%s Messages [are redelivered](#concurrency) for %s at most.", text, Lasting(late))
	} else if why := some[0].Retention.Why; why != "" && !slices.ContainsFunc(some, func(one Action) bool { return one.Retention.Why != why }) {
		text = document.Textf("%s %s.", text, capital(why))
	}
	if longest.Retention.Is > usual {
		text = document.Textf("%s In `%s` it is %s", text, longest.Name, Lasting(longest.Retention.Is))
		if again := longest.Horizon.Is; again > 0 && again < longest.Retention.Is {
			text = document.Textf("%s, since duplicates can arrive there for %s", text, Lasting(again))
		} else if why := longest.Retention.Why; why != "" {
			text = document.Textf("%s: %s", text, why)
		}
		text = document.Textf("%s.", text)
	}
	return sentence(append(some[:min(len(some), few)], longest), func(one Action) []document.Source { return sourcesOf(one.Retention.From, one.Horizon.From) }, "%s", text)
}
