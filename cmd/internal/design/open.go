package design

import (
	"cmp"
	"slices"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// check is a function that returns findings, and the rules that it reports.
type check struct {
	look  func(Facts) []Finding
	rules []string
}

// checks returns all checks, those with the costliest findings first.
func checks() []check {
	return []check{
		{func(f Facts) []Finding { return f.perProgram(Facts.waysIn) }, []string{"two-ways"}},
		{Facts.forgetful, []string{"provider-forgets"}},
		{Facts.foreignRegions, []string{"provider-regional"}},
		{Facts.unprotected, []string{"unprotected"}},
		{Facts.storeFindings, []string{"not-offered", "may-forget"}},
		{Facts.outside, []string{"pool-in-handler", "other-context", "by-client", "publishes-directly"}},
		{func(f Facts) []Finding { return f.perProgram(Facts.sharedTables) }, []string{"shared-table"}},
		{Facts.missingIndexes, []string{"missing-index"}},
		{Facts.shortMemory, []string{"retention-below-horizon", "retention-below-provider"}},
		{Facts.leases, []string{"lease-below-run"}},
		{Facts.observing, []string{"observes"}},
		{Facts.foreignAnswers, []string{"scope-everyone"}},
		{Facts.wholeMessages, []string{"whole-message-key"}},
		{Facts.collisions, []string{"keys-collide"}},
		{Facts.unchecked, []string{"no-fingerprint"}},
		{Facts.unrelayed, []string{"no-relay"}},
		{Facts.unswept, []string{"no-clean-up"}},
	}
}

// minor are rules of [Merge] that change nothing of what runs.
var minor = []string{"spelling", "never-ran"}

// withNoted adds the findings of readers, unless a check already covers them.
func withNoted(all, noted []Finding) []Finding {
	checked, places := make(map[string]bool), make(map[string]int)
	for at, one := range slices.Backward(all) {
		checked[one.Rule], places[one.Text.String()] = true, at
	}
	for _, one := range noted {
		switch at, said := places[one.Text.String()]; {
		case checked[one.Rule] && !one.Differs:
		case said:
			all[at].From = sourcesOf(all[at].From, one.From)
		default:
			places[one.Text.String()] = len(all)
			all = append(all, one)
		}
	}
	return all
}

// open are all findings: first those that cost money, then what sources and readers have noted.
func (f Facts) open() []Finding {
	var all []Finding
	gravity := make(map[string]int)
	for i, one := range checks() {
		for _, found := range one.look(f) {
			found.From = sourcesOf(found.From)
			all = append(all, found)
		}
		for _, rule := range one.rules {
			gravity[rule] = i - len(checks())/2 // what was noted is in the middle
		}
	}
	all = withNoted(all, f.Noted)
	for _, rule := range minor {
		gravity[rule] = len(checks())
	}
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(gravity[a.Rule], gravity[b.Rule]), compareBool(a.Differs, b.Differs))
	})
	return all
}

// about makes a finding of actions that have the same fault, so that a large system has few.
func about(rule string, actions []Action, from func(Action) []document.Source, format string) []Finding {
	if len(actions) == 0 {
		return nil
	}
	text := document.Textf(format, these(called(actions)...))
	return []Finding{{Rule: rule, About: only(actions), From: where(actions, from), Text: text}}
}

func (f Facts) unprotected() []Finding {
	bare := f.which(Action.bare)
	return about("unprotected", bare, guard,
		unguarded(bare)+" Start with [the costliest action](#build-order).")
}

func (f Facts) observing() []Finding {
	some := f.which(func(one Action) bool { return one.Observes.Is })
	return about("observes", some, func(one Action) []document.Source { return one.Observes.From },
		"**Duplicates are not blocked yet in %s.** They are only counted. [Block them](#build-order) when there is no backlog.")
}

func (f Facts) unswept() []Finding {
	ours := f.which(Action.ours)
	if f.Sweeps.Known() || len(ours) == 0 {
		return nil
	}
	return []Finding{{Rule: "no-clean-up", From: where(ours, guard),
		Text: f.Textf("**No clean-up was found.** Expired rows are never deleted, so the tables grow. Run a `consumer.Sweeper` in a process, or `oncebox sweep` on a schedule.")}}
}

// leases finds leases that are no longer than a run. It skips those of oncebox, which are renewed while a handler runs.
func (f Facts) leases() (found []Finding) {
	for _, one := range f.Actions {
		if lease, run := one.Lease.Is, one.Timeout.Is; !one.ours() && one.Guard.Is != Nothing && lease > 0 && run >= lease {
			found = append(found, Finding{Rule: "lease-below-run", About: one.Name, From: sourcesOf(one.Lease.From, one.Timeout.From),
				Text: document.Textf("**Two processes can handle the same intent in %s.** A run may take %s, and after %s another takes over. Make the lease longer than the slowest run, or renew it.",
					these(one.Name), Lasting(run), Lasting(lease))})
		}
	}
	return found
}
