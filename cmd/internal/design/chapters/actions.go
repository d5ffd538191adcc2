package chapters

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// longest is the most rows in one table of actions. Beyond it, each kind of cost gets its own table.
const longest = 20

func actionsSection(plan design.Plan) (document.Section, bool) {
	section := document.Section{
		ID: "actions", Title: "Actions",
		Summary: "The operations that can be repeated, the cost of a duplicate, and recovery after a crash",
	}
	if len(plan.Actions) == 0 {
		section.Blocks = []document.Block{document.Paragraph{Text: document.Textf(
			"No repeatable operation was found: no message handler, endpoint or job.")}}
		return section, true
	}
	intro := document.Textf("These operations can be triggered twice. The costliest come first.")
	if !elsewhere(plan) && len(those(plan, protectedHere)) > 0 {
		intro = append(intro, plan.Textf(" The Go library [oncebox]("+home+") records completed operations in PostgreSQL to recognise duplicates.")...)
	} else if !elsewhere(plan) {
		intro = append(intro, plan.Textf(" [oncebox]("+home+") is a Go library that blocks duplicates by recording completed operations in PostgreSQL.")...)
	}
	section.Blocks = append(section.Blocks, document.Paragraph{Text: intro})
	rows := alike(plan.Actions, func(a design.Action) []document.Text {
		return []document.Text{stands(a), damage(plan, a), senders(a), keyOf(a), afterCrash(a), does(a)}
	})
	if len(rows) <= longest {
		section.Blocks = append(section.Blocks, actionMap(rows))
	} else {
		for _, cost := range costs {
			var some []group
			for _, one := range rows {
				if one.actions[0].Damage.Is.Kind == cost.is {
					some = append(some, one)
				}
			}
			if len(some) > 0 {
				id := "actions-" + strings.ReplaceAll(strings.ToLower(cost.title), " ", "-")
				section.Blocks = append(section.Blocks, document.Heading{ID: id, Title: plain(cost.title)}, actionMap(some))
			}
		}
	}
	if open := those(plan, bare); len(open) > 0 && len(plan.Build) > 0 {
		section.Blocks = append(section.Blocks, document.Paragraph{From: sources(open, placed), Text: document.Textf(
			"The [build order](#build-order) shows which unprotected action to start with.")})
	}
	return section, true
}

func actionMap(rows []group) document.Table {
	table := document.Table{Columns: []string{"Action", "If it ran twice", "Repeated by", "Key", "After a crash"}}
	for _, one := range rows {
		row := document.Row{Cells: append([]document.Text{titles(one)}, one.cells[1:5]...), From: sources(one.actions, func(a design.Action) []document.Source {
			from := [][]document.Source{a.Places, a.Does.From, a.Damage.From, a.Key.From, a.Recovery.From}
			for _, sender := range a.Again {
				from = append(from, sender.From)
			}
			return once(from...)
		})}
		table.Rows = append(table.Rows, row)
	}
	return table
}

// titles returns a row's first cell: its actions, what they do, and how they are protected.
func titles(row group) document.Text {
	return lines(names(row.actions), does(row.actions[0]), row.cells[0])
}

func does(a design.Action) document.Text {
	if !a.Route.Known() || a.Route.Is == a.Name {
		return plain(a.Does.Is)
	}
	return lines(mono(a.Route.Is), plain(a.Does.Is))
}

// stands describes an action's protection, or returns nil if oncebox enforces it.
func stands(a design.Action) document.Text {
	switch {
	case bare(a) && a.Guard.From[0].By == document.Program:
		return plain("no oncebox consumer found").Toned(document.Bad)
	case bare(a):
		return plain("not protected yet").Toned(document.Bad)
	case a.Wiring.Known():
		return plain("protection not verified").Toned(document.Risky)
	case a.Observes.Is:
		return plain("duplicates are counted, but not blocked yet").Toned(document.Risky)
	case a.Guard.Is != design.Own:
		return nil
	case a.Guard.Why != "":
		return document.Textf("protected by other means than oncebox: %s", a.Guard.Why).Toned(document.Soft)
	}
	return plain("protected by other means than oncebox").Toned(document.Soft)
}

func damage(plan design.Plan, a design.Action) document.Text {
	if !a.Damage.Known() {
		return doubled(plan, a)
	}
	for _, cost := range costs {
		if cost.is != a.Damage.Is.Kind {
			continue
		}
		told := document.Textf("**%s**", cost.title).Toned(cost.tone)
		if a.Damage.Is.Text != "" {
			told = append(told, document.Textf(": %s", a.Damage.Is.Text)...)
		}
		return told
	}
	return plain(a.Damage.Is.Text)
}

// doubled describes the effect of a second run, for actions whose cost is not specified.
func doubled(plan design.Plan, a design.Action) document.Text {
	var twice []document.Text
	if len(a.Calls) == 1 && a.Calls[0].Is == "mail" {
		twice = append(twice, plain("a second mail"))
	} else if len(a.Calls) > 0 {
		twice = append(twice, document.Textf(map[bool]string{true: "a second payment at %s", false: "a second call to %s"}[pays(a)], others(a)))
	}
	random := func(one design.Write) bool { return len(one.Fresh) > 0 && one.Fresh[0] != design.SomeColumn }
	rows := tablesOf(a, func(one design.Write) bool {
		_, stopped := plan.Stops(design.Fact[design.Write]{Is: one})
		return !stopped && (!one.Conflict || random(one))
	})
	if len(rows) > 0 {
		unless := map[string]string{"document": " (unless a unique index refuses it)", design.Item: " (unless it has the key of the first)"}
		twice = append(twice, document.Textf("a second %s in %s%s", a.Writes[0].Is.Noun(), all(rows), unless[a.Writes[0].Is.Noun()]))
	}
	if rows := tablesOf(a, func(one design.Write) bool {
		_, stopped := plan.Stops(design.Fact[design.Write]{Is: one})
		return !stopped && one.Conflict && !random(one)
	}); len(rows) > 0 {
		twice = append(twice, document.Textf("a second row in %s, unless its `ON CONFLICT` meets a unique constraint", all(rows)))
	}
	for _, one := range a.Changes {
		twice = append(twice, document.Textf("a second change of `%s`", one.Is))
	}
	if len(a.Publishes) > 0 && a.Kind != design.Webhook {
		twice = append(twice, plain("a second copy of its messages"))
	}
	switch {
	case len(a.Steps) > 0:
		return plain("each of its steps is done twice")
	case a.Kind == design.Webhook && len(twice) == 0:
		return plain("its event is forwarded twice")
	case len(twice) == 0 && a.SelfGuarded():
		return plain("no second row")
	case len(twice) == 0:
		return plain("not specified").Toned(document.Soft)
	}
	return all(twice)
}

// pays reports whether an action calls a payment provider.
func pays(a design.Action) bool {
	return slices.ContainsFunc(a.Calls, func(one design.Fact[string]) bool {
		_, known := design.Profile(one.Is)
		return known
	})
}

// senders lists the sources of an action's duplicates.
func senders(a design.Action) document.Text {
	var told []document.Text
	for _, sender := range a.Again {
		told = append(told, plain(resends(a, sender.Is)))
	}
	if len(told) == 0 && a.Kind == design.Call {
		return plain("its caller, when it got no answer")
	}
	if len(told) == 0 {
		return plain("not specified").Toned(document.Soft)
	}
	return join(told, "; ")
}

func resends(a design.Action, sender design.Sender) string {
	switch sender {
	case design.DoubleClick:
		return "a double click"
	case design.ClientRetry:
		return "a client that got no answer"
	case design.Redelivery:
		return broker(a) + ", after a crash or a failure"
	case design.WebhookResend:
		if a.Horizon.Known() {
			return "its sender, for up to " + span(a.Horizon.Is)
		}
		return "its sender, when it got no answer"
	case design.CronOverlap:
		if a.Kind == design.Job && protectedHere(a) { // the next scheduled run is another intent
			return "another process with the same schedule, or a retry after a crash"
		}
		return "its next scheduled run, overlapping the previous one"
	case design.LoadBalancer:
		return "a load balancer that got no answer"
	}
	return string(sender)
}

// afterCrash describes an action's recovery path.
func afterCrash(a design.Action) document.Text {
	if bare(a) && !a.Recovery.Known() {
		return append(plain("to be chosen ").Toned(document.Soft), document.Textf("[according to its effects](#partial-failure)")...)
	}
	if bare(a) {
		a.Guard = design.Fact[design.Guard]{}
		return append(plain("planned: ").Toned(document.Soft), afterCrash(a)...)
	}
	switch a.Recovery.Is.Path {
	case design.RollBack:
		if doubt := doubted(a); doubt != nil {
			return document.Textf("%s; %s", doubt, comesAgain(a))
		}
		if a.SelfGuarded() {
			return plain(comesAgain(a))
		}
		return document.Textf("nothing was committed; %s", comesAgain(a))
	case design.Repeat:
		switch limit := a.AttemptLimit(); {
		case limit != nil && a.Recovery.Is.Window > 0:
			return document.Textf("runs again under the same key, for %s or %s, whichever ends first; after that an operator decides", span(a.Recovery.Is.Window), limit)
		case limit != nil:
			return document.Textf("runs again under the same key, for at most %s", limit)
		case a.Recovery.Is.Window > 0:
			return document.Textf("runs again under the same key, for %s; after that an operator decides", span(a.Recovery.Is.Window))
		}
		return plain("runs again under the same key")
	case design.Ask:
		return plain("the outcome is looked up at the remote service before any retry")
	case design.Decide:
		return plain("an operator decides; there is no automatic retry")
	case design.Abandon:
		return plain("it is abandoned, and never run again")
	case design.Resume:
		return plain("another process resumes at the same step")
	}
	if a.Wiring.Is == design.SomeConsumer {
		return notVerified
	}
	return plain("not decided yet").Toned(document.Bad)
}

// comesAgain describes how a rolled-back action is retried.
func comesAgain(a design.Action) string {
	switch a.Kind {
	case design.Message:
		return "the message is redelivered"
	case design.Request:
		return "the client tries again"
	case design.Webhook:
		return "its sender sends it again"
	case design.Job:
		return "the next scheduled run does the work"
	case design.Saga, design.Call:
	}
	return "the caller retries"
}

const testsPage = "06-tests-and-build-order"

// states are how far a step is, in words.
var states = map[design.State]document.Text{
	design.Done: plain("done").Toned(document.Good), design.Now: document.Textf("**now**"), design.Next: plain("next"),
	design.Unseen: plain("unknown").Toned(document.Soft),
}

// buildOrderSection says in which order to protect what is not protected yet.
func buildOrderSection(plan design.Plan) (document.Section, bool) {
	if len(plan.Build) == 0 {
		return document.Section{}, false
	}
	table := document.Table{Columns: []string{"Step", "Task", "State", "Why it is safe", "Rollback"}}
	unseen := false
	for i, one := range plan.Build {
		state, known := states[one.State]
		if !known {
			state = plain(string(one.State))
		}
		unseen = unseen || one.State == design.Unseen
		table.Rows = append(table.Rows, document.Row{
			Cells: []document.Text{document.Textf("%d", i+1), one.Do, state, one.Safe, one.Back}, From: one.From,
		})
	}
	text := document.Textf("Each step can be deployed and rolled back on its own. Old and new processes may run side by side during a deployment.")
	if unseen {
		text = append(text, document.Textf(" A state is unknown if neither the program nor the database shows it.")...)
	}
	return document.Section{
		ID: "build-order", Title: "Build order", Page: testsPage, Blocks: []document.Block{document.Paragraph{Text: text}, table},
		Summary: "Which step comes next, why it is safe, and how to roll it back",
	}, true
}
