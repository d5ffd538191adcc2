package chapters

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// tooLate says what becomes of a key that is no longer kept.
func tooLate(plan design.Plan) (text document.Text) {
	if elsewhere(plan) {
		return nil
	}
	kept := func(kinds ...design.Kind) bool {
		return len(those(plan, func(a design.Action) bool { return of(kinds...)(a) && a.Retention.Known() })) > 0
	}
	renewing := those(plan, func(a design.Action) bool { return a.Kind == design.Request && a.Renewed.Is })
	if len(renewing) > 0 {
		text = document.Textf("A request whose key has expired runs again only in %s.", called(renewing))
	} else if kept(design.Request) {
		text = document.Textf("A request whose key has expired does not run again: for %s it is refused with status 410%s.", refusal(plan), unlessSet(plan))
	}
	if kept(design.Message) {
		if len(text) > 0 {
			text = append(text, plain(" ")...)
		}
		text = append(text, removed(plan)...)
	}
	return text
}

// refusal says for how long an expired key is refused.
func refusal(plan design.Plan) string {
	switch grace := plan.Store.Is.Grace; {
	case grace.Known():
		return "another " + span(grace.Is)
	case plan.Expires():
		return "the store’s grace period"
	}
	return "another " + span(refusedFor)
}

// unlessSet marks the time of refusal as a default, where it is one.
func unlessSet(plan design.Plan) string {
	if plan.Expires() {
		return ""
	}
	return ", unless the sweeper sets another time"
}

// removed says what becomes of messages whose keys may have been removed.
func removed(plan design.Plan) (text document.Text) {
	messages := those(plan, of(design.Message))
	runAgain := some(messages, func(a design.Action) bool { return undated(plan, a) })
	if len(runAgain) < len(messages) {
		text = document.Textf("A message whose key may have been removed is dead-lettered without being handled, " +
			"if its subscriber reports when it was sent, as oncebox’s " + plan.ByStore("Kafka, NATS and SQL", "Kafka and NATS") + " subscribers do.")
	}
	if len(runAgain) == 0 {
		return text
	}
	var silent []document.Text
	for _, one := range alike(runAgain, func(a design.Action) []document.Text { return []document.Text{plain(broker(a))} }) {
		silent = append(silent, one.cells[0])
	}
	if len(text) > 0 {
		text = append(text, plain(" ")...)
	}
	what := document.Textf("one")
	if len(runAgain) < len(messages) {
		what = document.Textf("one for %s", either(nameEach(runAgain)))
	}
	return append(text, document.Textf(
		"Subscribers for %s do not report when a message was sent, so %s that arrives after its key was removed runs again.", either(silent), what)...)
}

// undated reports whether the subscriber for the action's broker does not call consumer.WithStamp. The name may be free
// text, such as "Redis Streams".
func undated(plan design.Plan, a design.Action) bool {
	const oncebox = "github.com/oncebox/oncebox"
	ours := len(imported(plan, oncebox+"/consumer/sqlqueue"))+len(imported(plan, oncebox+"/broker/sqlqueue")) > 0
	broker := strings.ToLower(a.Broker.Is)
	return strings.Contains(broker, "redis") || strings.Contains(broker, "sql") && !ours
}

// cleanup describes how expired rows are deleted.
func cleanup(plan design.Plan) document.Paragraph {
	said := document.Paragraph{From: plan.Sweeps.From}
	switch {
	case elsewhere(plan):
		said.Text = document.Textf("**Clean-up.** Every hour, delete the rows that are past `expires_at` and not PROCESSING, a thousand at a time. PROCESSING rows must stay until they are recovered.")
		return said
	case plan.Expires():
		said.Text = document.Textf("**Clean-up needs no sweeper.** A key is kept for its retention and %s. Then %s "+
			"Unless its outcome is open or it has a dead letter, that happens even while a consumer is down.", refusal(plan),
			plan.ByStore("", "", "Redis deletes it.", "the table’s TTL deletes it, which may take days."))
		return said
	case plan.Sweeps.Is == "sweeper":
		said.Text = plan.Textf("**Clean-up.** A `Sweeper` in the program removes expired rows, in batches.")
	case plan.Sweeps.Known():
		said.Text = plan.Textf("**Clean-up.** `oncebox sweep` removes expired rows, in batches.")
	case len(those(plan, bare)) == len(plan.Actions):
		said.Text = plan.Textf("**Clean-up** is required, too, or the tables grow forever. Run a `consumer.Sweeper` in the program, or `oncebox sweep` every hour.")
		return said
	default:
		said.Text = plan.Textf("**Clean-up is not set up,** as far as the program and the database show. Without it the tables grow forever: run a `consumer.Sweeper`, or `oncebox sweep` every hour.")
		return said
	}
	if len(those(plan, of(design.Message))) > 0 {
		said.Text = append(said.Text, document.Textf(" While a consumer is down, the keys that its backlog still needs are kept.")...)
	}
	return said
}
