package design

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// unmet checks that each action has a recovery path, fields to compare, and reasons for its durations. Actions that
// lack the same thing share a deviation.
func (f Facts) unmet() (all []Deviation) {
	bare := func(one Action) bool { return one.bare() && one.Recovery.Is.Path == "" }
	all = append(all, lacking("no-recovery", f.which(bare),
		unguarded(f.which(bare))+" After a crash the work may run again from the start.", Action.remedy, guard)...)
	others := f
	others.Actions = f.which(func(one Action) bool { return !bare(one) && one.Damage.Is.Kind != None })
	all = append(all, lacking("no-recovery", others.which(func(one Action) bool { return one.Recovery.Is.Path == "" && !one.Wiring.Known() }),
		"**No recovery path is specified for %s.** A blind retry after a crash is unsafe: the first attempt’s outcome is unknown.", Action.remedy, guard)...)
	all = append(all, lacking("no-fields", others.which(f.fieldless), "**No fields to compare are specified for %s.** A different intent with the same key may be treated as a duplicate.", func(Action) document.Text {
		return document.Textf("Compare the fields that distinguish intents, or explain why none are needed.")
	}, keyed)...)
	all = append(all, lacking("no-lease-reason", others.which(func(one Action) bool { return unreasoned(one.Lease, UsualLease) }),
		"**No reason is given for the lease of %s.**", func(one Action) document.Text {
			hurts := "Recovery after a crash is delayed that long."
			if one.Lease.Is < UsualLease {
				hurts = "A process that pauses that long loses its work to another."
			}
			return document.Textf("It is %s. %s Give a reason, or use the default of %s.", Lasting(one.Lease.Is), hurts, Lasting(UsualLease))
		}, func(one Action) []document.Source { return one.Lease.From })...)
	return append(all, lacking("no-retention-reason", others.which(func(one Action) bool { return one.Horizon.Is == 0 && unreasoned(one.Retention, UsualRetention) }),
		"**No reason is given for the retention of %s.**", func(one Action) document.Text {
			return document.Textf("It is %s. Specify how late a duplicate can arrive, or explain why this is enough.", Lasting(one.Retention.Is))
		}, func(one Action) []document.Source { return one.Retention.From })...)
}

// lacking makes a deviation for each way to fix what actions lack.
func lacking(rule string, actions []Action, missing string, instead func(Action) document.Text, from func(Action) []document.Source) (all []Deviation) {
	groups := make(map[string][]Action)
	var remedies []document.Text
	for _, one := range actions {
		remedy := instead(one)
		if groups[remedy.String()] == nil {
			remedies = append(remedies, remedy)
		}
		groups[remedy.String()] = append(groups[remedy.String()], one)
	}
	for _, remedy := range remedies {
		some := groups[remedy.String()]
		told := sentence(some, from, missing, these(called(some)...))
		all = append(all, Deviation{Rule: rule, About: only(some), Missing: told.Text, Instead: remedy, From: told.From})
	}
	return all
}

// remedy is how an action gets a way to recover.
func (a Action) remedy() document.Text {
	switch {
	case isTransfer(a):
		return document.Textf("Store each transfer under a lease before the call, and let an operator decide after a crash: the bank would pay twice.")
	case a.pays():
		return document.Textf("Store each payment under a lease before the call, and retry with the original key for as long as the provider remembers it.")
	case len(a.Calls) > 0:
		return document.Textf("Store the intent under a lease before the call. After a crash, look up the outcome or let an operator decide.")
	case len(a.Writes)+len(a.Changes) > 0:
		return document.Textf("Commit the writes in one transaction with a claim that marks them as done. A crash then leaves nothing behind.")
	}
	return document.Textf("Commit database writes in one transaction with a claim that marks them as done. Before calling another service, store the intent under a lease.")
}

// fieldless reports whether an action's key can be reused, and no fields to compare are specified.
func (f Facts) fieldless(a Action) bool {
	return !a.carries() && f.chosen(a) && len(a.Compared) == 0 && !a.excused() && a.Damage.Is.Kind != None
}

// carries reports whether the action's key is only a field of its messages, which no consumer uses.
func (a Action) carries() bool {
	return weight(a.Key.From) == 0 && (!a.built() || a.Guard.Is == Own)
}

// unreasoned reports whether a duration differs from the default without a reason.
func unreasoned(length Fact[time.Duration], usual time.Duration) bool {
	known := slices.ContainsFunc(length.From, func(place document.Source) bool { return place.By == document.Known })
	return length.Known() && length.Why == "" && !known && length.Is != usual
}
