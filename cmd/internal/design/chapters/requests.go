package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// takeover is how a record changes hands; the rest of the statement sets what the new owner needs.
const takeover = `UPDATE oncebox.idempotency_store
SET lock_version = lock_version + 1, locked_until = …
WHERE claim_id = $1 AND lock_version = $2
  AND status = 'PROCESSING'
  AND locked_until <= oncebox.clock()`

// requestsSection says what a request or a message goes through before it may take effect.
func requestsSection(plan design.Plan) (document.Section, bool) {
	plan, notYet := built(plan)
	within := those(plan, goes(design.RollBack))
	outside := those(plan, leased)
	if len(within)+len(outside)+len(notYet) == 0 {
		return document.Section{}, false
	}
	section := document.Section{
		ID: "requests", Title: "How a message is handled", Page: "02-request-handling",
		Summary: "Which of several concurrent duplicates runs, and what the others get",
	}
	if len(those(plan, of(design.Request, design.Webhook))) > 0 {
		section.Title = "How a request is handled"
	}
	section.Blocks = notYet
	said := elsewhereRequests(plan)
	if !elsewhere(plan) {
		said = general(plan, requests(plan, some(within, design.Action.Atomic), outside)...)
	}
	worth := drawn(plan)
	if len(worth) == 0 {
		section.Blocks = append(section.Blocks, said...)
		return section, !plan.Brief
	}
	if plan.Diagrams != design.AllDiagrams {
		worth = worth[:1]
	}
	for _, one := range worth {
		section.Blocks = append(section.Blocks,
			document.Paragraph{Text: document.Textf("The flow for `%s`:", one.Name), From: one.Places},
			document.Figure{Drawing: requestFlow(plan, one), Beside: said})
		said = nil
	}
	return section, true
}

// requests is the way of a request, or a message, with oncebox.
func requests(plan design.Plan, within, outside []design.Action) []document.Block {
	said := []document.Block{document.Paragraph{Text: document.Textf(
		"**The database picks one winner.** Each attempt inserts a claim, " +
			plan.ByStore("a row whose primary key identifies the intent, with `INSERT … ON CONFLICT DO NOTHING`. ", "a document whose `_id` identifies the intent. ",
				"an entry whose name identifies the intent, by a script that writes only if there is none. ",
				"an item whose key identifies the intent, on the condition `attribute_not_exists`. ") +
			"However many attempts arrive at once, only one insert succeeds.")}}
	if len(those(plan, func(a design.Action) bool { return a.Fingerprint.Is })) > 0 {
		said = append(said, document.Paragraph{Text: document.Textf(
			"**The content is compared before the status,** by its [fingerprint](#fingerprints), so a reused key is detected in every status.")})
	}
	said = append(said, meanwhile(plan)...)
	if len(within) > 0 {
		said = append(said, document.Paragraph{
			Text: document.Textf("**Database writes commit with their claim, or not at all.** For %s, effect and claim are one transaction.",
				called(within)),
			From: sources(within, func(a design.Action) []document.Source { return a.Guard.From }),
		})
	}
	if len(outside) > 0 && plan.Store.Known() {
		said = append(said, document.Paragraph{
			Text: document.Textf("**A lease keeps other processes out** while %s %s running. Once it expires, another process may take over with a write "+
				"that succeeds only if the record is unchanged. Only one can win, and the previous owner’s writes are rejected.",
				called(outside), verb(len(outside), "is", "are")),
			From: sources(outside, func(a design.Action) []document.Source { return a.Guard.From }),
		})
	} else if len(outside) > 0 {
		said = append(said, document.Paragraph{
			Text: document.Textf("**A lease keeps other processes out** while %s %s running. "+
				"Once it expires, another process may take over with a single `UPDATE` that checks and changes status, version and expiry. Only one can win, and a lease that was just renewed is not taken:",
				called(outside), verb(len(outside), "is", "are")),
			From: sources(outside, func(a design.Action) []document.Source { return a.Guard.From }),
		}, document.Code{Language: "sql", Text: takeover}, document.Paragraph{Text: document.Textf(
			"The previous owner is then fenced: its version is out of date, so its writes are rejected.")})
	}
	return said
}

// drawn returns the actions worth a diagram: requests first, then leased actions, which have more outcomes. An
// unprotected action is drawn as planned.
func drawn(plan design.Plan) (worth []design.Action) {
	inner := of(design.Message, design.Webhook, design.Job, design.Call)
	for _, which := range []func(design.Action) bool{
		of(design.Request),
		func(a design.Action) bool { return inner(a) && leased(a) },
		func(a design.Action) bool { return inner(a) && !leased(a) },
	} {
		for _, one := range those(plan, which) {
			if !one.Guard.Known() || bare(one) {
				one.Guard.Is = design.Transaction
				if leased(one) {
					one.Guard.Is = design.Lease
				}
			}
			if worthDrawing(plan, one) {
				worth = append(worth, one)
			}
		}
	}
	return worth
}

// meanwhile says what the second gets while the first is running.
func meanwhile(plan design.Plan) (said []document.Block) {
	if requests := those(plan, func(a design.Action) bool { return a.Kind == design.Request }); len(requests) > 0 {
		text := document.Textf("**A concurrent duplicate request** gets status 409 at once, and a `Retry-After` header. " +
			"Waiting would tie up a connection for each impatient click.")
		if plan.SecondTry.Is == design.Waits {
			text = document.Textf("**A concurrent duplicate request** waits for the answer of the first. If that takes too long, it gets status 409 and a `Retry-After` header.")
		}
		said = append(said, document.Paragraph{Text: because(text, plan.SecondTry.Why), From: plan.SecondTry.From})
	}
	if len(those(plan, func(a design.Action) bool { return a.Kind == design.Message })) > 0 {
		said = append(said, document.Paragraph{Text: document.Textf(
			"**A concurrent duplicate message** is held for a few seconds, then returned to its broker. It is not acknowledged, so nothing is lost if the first attempt dies.")})
	}
	return said
}

// because adds a person's reason.
func because(text document.Text, why string) document.Text {
	if why == "" {
		return text
	}
	return append(text, document.Textf(" Reason: %s.", why)...)
}
