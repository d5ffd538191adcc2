package chapters

import (
	"slices"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// fate is a point at which a process can die, what it leaves, and how it is recovered.
type fate struct{ when, left, then document.Text }

func failureSection(plan design.Plan) (document.Section, bool) {
	if len(plan.Actions) == 0 {
		return document.Section{}, false
	}
	mixed := len(those(plan, bare)) < len(plan.Actions)
	table := document.Table{Columns: []string{"Action", "Point of failure", "What is left", "Recovery"}}
	for _, one := range alike(plan.Actions, func(a design.Action) (cells []document.Text) {
		all := fates(plan, a)
		for i, one := range all {
			if i == len(all)-1 && slices.ContainsFunc(a.Recovery.From, func(s document.Source) bool { return s.By == document.Person }) {
				one.then = because(one.then, a.Recovery.Why)
			}
			if bare(a) && a.Recovery.Known() && mixed {
				one.then = append(plain("planned: ").Toned(document.Soft), one.then...)
			}
			cells = append(cells, one.when, one.left, one.then)
		}
		return cells
	}) {
		row := one.row(func(a design.Action) []document.Source { return once(a.Recovery.From, a.Lease.From, placed(a)) })
		for i := 0; i < len(one.cells); i += 3 {
			if i > 0 && len(one.actions) > most {
				row.Cells[0] = document.Textf("the same %d actions", len(one.actions))
			}
			table.Rows = append(table.Rows, document.Row{Cells: append([]document.Text{row.Cells[0]}, one.cells[i:i+3]...), From: row.From})
		}
	}
	section := document.Section{
		ID: "partial-failure", Title: "Partial failure", Page: recoveryPage,
		Summary: "What is left when a process dies, at each point, and what happens next",
		Blocks: []document.Block{
			document.Paragraph{Text: document.Textf("A process may die at any point. No recovery path retries blindly:")}, table,
		},
	}
	if len(those(plan, func(a design.Action) bool { return !a.Recovery.Known() })) > 0 {
		section.Blocks[0] = document.Paragraph{Text: document.Textf("A process may die at any point:")}
	}
	if open := those(plan, bare); len(open) == len(plan.Actions) {
		section.Blocks[0] = document.Paragraph{From: sources(open, placed), Text: document.Textf(
			"**No protection was found:** when a process dies, the next attempt may repeat all the work. The planned behaviour is:")}
	} else if len(open) > 0 {
		section.Blocks = append(section.Blocks, document.Paragraph{From: sources(open, placed), Text: document.Textf(
			"**Not built yet** for %s. Until it is, the next attempt may repeat all the work.", called(open))})
	}
	if len(those(plan, leased)) > 0 && !elsewhere(plan) && !plan.Brief {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"**A slow process keeps its lease** by renewing it. A process that resumes after another has taken over is fenced: its writes are rejected.")})
	}
	if plan.On(design.MongoDB) {
		section.Blocks = append(section.Blocks, document.Paragraph{From: plan.Store.From, Text: document.Textf(
			"**A transaction outlives its process,** and holds its claim and its documents. " + mongoDeaths)})
	}
	if happens(plan, unknownEnd) {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"The %s explains how to resolve parked intents.", leads(plan, unknownEnd, "runbook"))})
	}
	if len(those(plan, design.Action.SelfGuarded)) < len(plan.Actions) {
		section.Blocks = append(section.Blocks, cleanup(plan))
	}
	if plan.On(design.MongoDB) {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"**Never add a TTL index.** It would delete claims that a backlog or a dead letter still needs.")})
	}
	return section, true
}

// fates are the places in which an action's process can die.
func fates(plan design.Plan, a design.Action) []fate {
	a = buffered(plan, a)
	lease := plain("When its lease has expired")
	if a.Lease.Known() {
		lease = document.Textf("After %s", span(a.Lease.Is))
	}
	record := plain("a record with a lease")
	if a.Observes.Is && leased(a) {
		return []fate{{plain("anywhere"), plain("the work done so far"),
			plain("The next attempt repeats all the work, because duplicates are not blocked yet.").Toned(document.Risky)}}
	}
	switch a.Recovery.Is.Path {
	case design.RollBack:
		if doubt := doubted(a); doubt != nil {
			return []fate{{plain("anywhere"), doubt, document.Textf("%s.", upperFirst(comesAgain(a)))}}
		}
		again := document.Textf("%s. It is recognised as a duplicate, and has no further effect.", upperFirst(comesAgain(a)))
		if a.Observes.Is {
			again = document.Textf("%s. It takes effect again, because duplicates are not blocked yet.", upperFirst(comesAgain(a))).Toned(document.Risky)
		}
		left := plain("the effect and its claim")
		if a.Guard.Is == design.Own {
			left = plain("the effect")
			again = document.Textf("%s. Nothing more happens", upperFirst(comesAgain(a)))
			if a.Guard.Why != "" {
				again = append(again, document.Textf(": %s", a.Guard.Why)...)
			}
			again = append(again, plain(".")...)
		}
		before := fate{plan.Textf("before COMMIT"), plain("nothing"), document.Textf("%s. Then it takes effect.", upperFirst(comesAgain(a)))}
		if plan.On(design.DynamoDB) && a.Guard.Is != design.Own {
			before.left = plain("a marker on its claim")
			before.then = document.Textf("%s. It takes effect once the marker has [run out](#concurrency).", upperFirst(comesAgain(a)))
		}
		return []fate{before, {plan.Textf("after COMMIT"), left, again}}
	case design.Repeat:
		return repeated(a, lease, record)
	case design.Ask:
		return []fate{{plain("after its record was stored"), record,
			document.Textf("%s %s is asked for the outcome. The action runs again only if it had no effect.", lease, others(a))}}
	case design.Decide:
		return []fate{{plain("after its record was stored"), record,
			document.Textf("%s it is parked for an operator. There is no automatic retry.", lease)}}
	case design.Abandon:
		return []fate{{plain("after its record was stored"), record, document.Textf("%s it is abandoned. The record says that the outcome is unknown.", lease)}}
	case design.Resume:
		return []fate{{plain("anywhere"), plain("the steps that were done"), plain("Another process resumes at the next step.")}}
	}
	then := plain("No recovery path has been chosen.").Toned(document.Bad)
	if a.Wiring.Is == design.SomeConsumer {
		then = notVerified
	}
	if bare(a) {
		then = plain("To be chosen according to its effects. Writes to this database are rolled back; for a remote call, the outcome is looked up or an operator decides.")
	}
	return []fate{{plain("anywhere"), plain("the work done so far"), then}}
}

// doubted says what a crash leaves if the action's writes may not commit with its claim; otherwise it returns nil.
func doubted(a design.Action) document.Text {
	switch {
	case a.Guard.Is != design.Transaction || a.Atomic():
		return nil
	case a.Commit.Is == design.Apart:
		return plain("its writes through the pool stay").Toned(document.Bad)
	case a.Commit.Is == design.OtherContext:
		return plain("its writes with another context stay").Toned(document.Bad)
	case a.Commit.Is == design.ByClient:
		return plain("its writes through the client stay").Toned(document.Bad)
	}
	return plain("whether its writes are rolled back is not verified").Toned(document.Risky)
}

// repeated returns the fates of an action whose recovery path is a retry.
func repeated(a design.Action, lease, record document.Text) []fate {
	first := fate{plain("before its outcome is recorded"), record, document.Textf("%s the next attempt runs it again, under the same key.", lease)}
	if a.Kind == design.Request {
		first.then = document.Textf("A client waits or gets 409 until its lease has expired. Then its next attempt runs, under the same key.")
		if a.Lease.Known() {
			first.then = document.Textf("For up to %s a client waits or gets 409. Then its next attempt runs, under the same key.", span(a.Lease.Is))
		}
	}
	if len(a.Calls) > 0 {
		first = fate{
			document.Textf("before, during or after the call to %s", others(a)), plain("a record, and the key of the call"),
			document.Textf("%s the call is retried with the same key. If the first call took effect, the retry is recognised as a duplicate.", lease),
		}
	}
	if a.Recovery.Is.Window == 0 {
		return []fate{first}
	}
	late := document.Textf("no retry arrives within %s", span(a.Recovery.Is.Window))
	for _, one := range a.Calls {
		if profile, _ := design.Profile(one.Is); tries(profile) < a.Recovery.Is.Window {
			late = append(late, document.Textf(" (%s: %s)", design.Company(one.Is), span(tries(profile)))...)
		}
	}
	if limit := a.AttemptLimit(); limit != nil {
		late = append(late, document.Textf(", or it has used up %s, which may take only minutes", limit)...)
	}
	return []fate{first, {
		late, plain("the record"),
		plain("It is no longer retried, and is parked for an operator."),
	}}
}

// others names the services that an action calls.
func others(a design.Action) document.Text {
	var told []document.Text
	for _, one := range a.Calls {
		told = append(told, plain(design.Company(one.Is)))
	}
	if len(told) == 0 {
		return plain("the remote service")
	}
	return either(told)
}
