package chapters

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup/provider"
)

const recoveryPage = "03-concurrency-and-recovery"

func concurrencySection(plan design.Plan) (document.Section, bool) {
	section := document.Section{
		ID: "concurrency", Title: "Concurrency", Page: recoveryPage,
		Summary: "Time limits and retention, and the constraints that prevent duplicate " + plan.ByStore("rows", "documents", "claims"),
	}
	whole := plan
	plan, section.Blocks = built(plan)
	notYet := len(section.Blocks)
	table := document.Table{Columns: []string{"Setting", "Duration", "Reason"}}
	for _, one := range []struct {
		what string
		is   func(design.Action) design.Fact[time.Duration]
		why  func(design.Action) string
	}{
		{"Lease of %s", func(a design.Action) design.Fact[time.Duration] { return a.Lease }, whyLease},
		{"Timeout of %s", func(a design.Action) design.Fact[time.Duration] { return a.Timeout }, whyTimeout},
		{"Retention of %s", func(a design.Action) design.Fact[time.Duration] { return a.Retention }, whyRetention},
	} {
		groups := alike(plan.Actions, func(a design.Action) []document.Text {
			fact := one.is(a)
			if !fact.Known() {
				return nil
			}
			why := plain(one.why(a))
			if fact.Why != "" {
				why = upper(document.Textf("%s.", fact.Why))
			}
			return []document.Text{document.Textf("**%s**", span(fact.Is)), why}
		})
		largest := slices.MaxFunc(append(groups, group{}), func(a, b group) int { return len(a.actions) - len(b.actions) })
		rest := slices.IndexFunc(groups, func(g group) bool { return len(g.actions) > most && len(g.actions) == len(largest.actions) })
		if rest >= 0 { // too many names to list
			groups = append(slices.Delete(groups, rest, rest+1), largest)
		}
		for i, some := range groups {
			row := some.row(func(a design.Action) []document.Source { return once(one.is(a).From, a.Horizon.From) })
			row.Cells[0] = document.Textf(one.what, names(some.actions))
			if rest >= 0 && i == len(groups)-1 {
				row.Cells[0] = document.Textf(one.what, verb(len(groups), "each action", "all others"))
			}
			table.Rows = append(table.Rows, row)
		}
	}
	if len(table.Rows) > 0 {
		section.Blocks = slices.Concat(section.Blocks, general(plan, document.Paragraph{Text: document.Textf("The timeout limits one run. The retention is how long a key is kept.")}), []document.Block{table})
	}
	if len(table.Rows) > 0 && !elsewhere(plan) && !plan.Brief && !plan.Expires() {
		clock := "The age of a key is measured by PostgreSQL’s clock, not by the clocks of the processes."
		if len(those(plan, leased)) > 0 {
			clock = "Leases and keys expire by PostgreSQL’s clock. A process with a wrong clock can neither take a lease early nor keep it too long."
		}
		section.Blocks = append(section.Blocks, document.Paragraph{Text: plan.Textf(clock)})
	}
	if plan.On(design.MongoDB) {
		section.Blocks = append(section.Blocks, mongoConcurrency(plan)...)
	} else if plan.Expires() {
		section.Blocks = append(section.Blocks, itemsConcurrency(plan)...)
	}
	if plan.Runs.Is == design.SeveralRegions {
		section.Blocks = append(section.Blocks, document.Paragraph{From: plan.Runs.From, Text: because(document.Textf(
			"**All regions need one database for their keys.** With a database per region, an intent could run once in each."), plan.Runs.Why)})
	}
	if late := tooLate(plan); len(late) > 0 {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: late})
	}
	held := constraints(whole)
	if len(held) > 0 {
		section.Blocks = append(section.Blocks, document.Heading{ID: "constraints", Title: document.Textf("Unique constraints")})
		section.Blocks = append(section.Blocks, held...)
	}
	return section, len(section.Blocks) > notYet
}

func whyLease(design.Action) string {
	return "A process that does not renew its lease in this time is presumed dead or disconnected, and another may take over. A healthy one renews it three times per period, " +
		"so a run may take longer. With a shorter lease a paused process loses its work; a longer one delays recovery after a crash."
}

func whyTimeout(a design.Action) string {
	if a.Kind == design.Message {
		return "After that, the run is cancelled. " + upperFirst(broker(a)) + " must wait longer than this before it redelivers the message."
	}
	return "After that, the run is cancelled."
}

func whyRetention(a design.Action) string {
	why := "How late a duplicate can arrive is not specified. It must be sooner than this."
	if a.Horizon.Known() {
		why = "Duplicates can arrive for " + span(a.Horizon.Is) + "."
		if a.Retention.Is <= a.Horizon.Is {
			return why + " Keep the keys for longer than that."
		}
	}
	var longest provider.Profile
	for _, one := range a.Calls {
		if profile, _ := design.Profile(one.Is); profile.Window > longest.Window {
			longest = profile
		}
	}
	if longest.Window > 0 && longest.Window <= a.Retention.Is {
		why += " We keep keys at least as long as " + design.Company(longest.Name) + " does: " + span(longest.Window) + "."
	}
	return why
}
