package design

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup/provider"
)

// way is an entry point: an action that leads to a provider call.
type way struct {
	by   string
	from []document.Source
}

// waysOf returns the entry points of caller: its own messages or requests, and the sagas that use it.
func waysOf(caller Action, sagas []Action, from []document.Source) (all []way) {
	for _, one := range sagas {
		if slices.ContainsFunc(one.Steps, func(step Step) bool { return step.By == caller.Name }) {
			all = append(all, way{one.Name, one.Guard.From})
		}
	}
	if len(all) == 0 || caller.Topic.Known() || caller.Route.Known() {
		all = append(all, way{caller.Name, sourcesOf(from, caller.Topic.From, caller.Route.From)})
	}
	return all
}

// deals returns the purposes for which an action moves money at a provider. The default is a payment.
func (a Action) deals(with Fact[string]) (all []Fact[Deal]) {
	shown := false
	for _, one := range a.Deals {
		if one.Is.With == with.Is {
			shown = true
			if one.Is.For != "" {
				all = append(all, one)
			}
		}
	}
	if !shown {
		all = append(all, Fact[Deal]{Is: Deal{with.Is, Payment}, From: with.From})
	}
	return all
}

// paid says what becomes of an order that is dealt with twice.
var paid = map[Purpose]string{Payment: "paid", Refund: "refunded", Payout: "paid out"}

// waysIn finds payments with several entry points, each with its own keys. Refunds are checked separately from
// payments.
func (f Facts) waysIn() (found []Finding) {
	ways := make(map[Deal][]way)
	var deals []Deal
	sagas := slices.DeleteFunc(slices.Clone(f.Actions), func(one Action) bool { return len(one.Steps) == 0 })
	for _, one := range f.Actions {
		for _, call := range one.Calls {
			if _, known := Profile(call.Is); !known || one.Damage.Is.Kind == None {
				continue
			}
			for _, deal := range one.deals(call) {
				if ways[deal.Is] == nil {
					deals = append(deals, deal.Is)
				}
				ways[deal.Is] = append(ways[deal.Is], waysOf(one, sagas, deal.From)...)
			}
		}
	}
	slices.SortStableFunc(deals, func(a, b Deal) int { return len(ways[b]) - len(ways[a]) })
	var told [][]string
	for _, deal := range deals {
		var names []string
		var from []document.Source
		for _, one := range ways[deal] {
			names = append(names, one.by)
			from = append(from, one.from...)
		}
		if len(names) < 2 || slices.ContainsFunc(told, func(others []string) bool { return within(names, others) }) {
			continue
		}
		told = append(told, names)
		found = append(found, Finding{Rule: "two-ways", From: from, Text: document.Textf(
			"**A %s at %s has %s entry points:** %s. An order that passes through two of them gets two keys, and is %s twice. Make sure that each order uses only one.",
			string(deal.For), Company(deal.With), count(len(names)), these(names...), paid[deal.For])})
	}
	return found
}

// limit returns how long a call with an unknown outcome may be retried.
func limit(profile provider.Profile) time.Duration {
	if profile.RemembersErrors != provider.Yes || profile.Replay == provider.NoReplay {
		return 0
	}
	return max(profile.Window-profile.Margin, 0)
}

// forgetful finds providers that forget a key before the last retry. Actions with the same provider and window share a
// finding.
func (f Facts) forgetful() (found []Finding) {
	type trial struct {
		company string
		window  time.Duration
	}
	var trials []trial
	tried, memory := make(map[trial][]Action), make(map[trial]provider.Profile)
	for _, one := range f.Actions {
		for _, call := range one.Calls {
			profile, known := Profile(call.Is)
			if !known || one.Recovery.Is.Path != Repeat || one.Recovery.Is.Window <= limit(profile) {
				continue
			}
			at := trial{Company(call.Is), one.Recovery.Is.Window}
			if tried[at] == nil {
				trials = append(trials, at)
			}
			tried[at], memory[at] = append(tried[at], one), profile
		}
	}
	for _, at := range trials {
		found = append(found, f.forgets(at.company, at.window, memory[at], tried[at]))
	}
	return found
}

func (f Facts) forgets(company string, window time.Duration, profile provider.Profile, by []Action) Finding {
	begins, remedy := document.Textf("**%s forgets keys after %s.**", capital(company), Lasting(profile.Window)),
		document.Textf("Stop retrying after %s, or look up the outcome before a retry.", Lasting(limit(profile)))
	if limit(profile) == 0 {
		begins, remedy = document.Textf("**%s may not recognise a repeated call.**", capital(company)), document.Textf("Let an operator decide, or look up the outcome before a retry.")
	}
	late := document.Textf("a late retry pays twice, unless `dedup/provider` makes the call")
	if f.imports("oncebox/dedup/provider") {
		late = document.Textf("a late retry is parked for an operator")
	}
	one := Finding{Rule: "provider-forgets", Text: document.Textf("%s %s would retry for %s, and %s. %s", begins, these(called(by)...), Lasting(window), late, remedy)}
	if len(by) == 1 {
		one.About = by[0].Name
	}
	one.From = where(by, func(a Action) []document.Source {
		from := a.Recovery.From
		for _, call := range a.Calls {
			if Company(call.Is) == company {
				from = append(from, call.From...)
			}
		}
		return from
	})
	return one
}

func (f Facts) foreignRegions() (found []Finding) {
	if f.Runs.Is != SeveralRegions {
		return nil
	}
	for _, one := range f.Actions {
		for _, call := range one.Calls {
			if profile, known := Profile(call.Is); known && profile.Regional {
				found = append(found, Finding{Rule: "provider-regional", About: one.Name, From: sourcesOf(f.Runs.From, call.From),
					Text: document.Textf("**%s knows a key only in the region where it was sent.** `%s` runs in several. Assign each payment to one region, and call from there on every attempt.", Company(call.Is), one.Name)})
			}
		}
	}
	return found
}

// shortMemory finds retentions that do not cover the horizon or a provider window.
func (f Facts) shortMemory() (found []Finding) {
	for _, one := range f.Actions {
		kept := one.Retention.Is
		if kept == 0 {
			continue
		}
		if late := one.Horizon.Is; late >= kept {
			found = append(found, Finding{Rule: "retention-below-horizon", About: one.Name, From: sourcesOf(one.Retention.From, one.Horizon.From),
				Text: document.Textf("**The retention of %s is too short.** It is %s, but duplicates can arrive for %s, and a late one takes effect again. Keep claims for longer than that.", these(one.Name), Lasting(kept), Lasting(late))})
		}
		for _, call := range one.Calls {
			if profile, known := Profile(call.Is); known && profile.Window > kept {
				found = append(found, Finding{Rule: "retention-below-provider", About: one.Name, From: sourcesOf(one.Retention.From, call.From),
					Text: document.Textf("**%s remembers keys longer than %s.** It keeps them for %s, and we keep them for %s. A call in between gets an old answer, which may be out of date. Keep claims at least as long.",
						capital(Company(call.Is)), these(one.Name), Lasting(profile.Window), Lasting(kept))})
			}
		}
	}
	return found
}
