package chapters

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// entry is what to do when something happens: how to see it, what to do, and when it is over.
type entry struct {
	id, title string
	sign      document.Text
	// look is what to run: commands, or a query.
	look     string
	query    bool
	do, over document.Text
}

// runbookSection returns the runbook for the operator on call.
func runbookSection(plan design.Plan) (document.Section, bool) {
	actions, _ := protected(plan)
	if len(actions) == 0 {
		return document.Section{}, false
	}
	section := document.Section{
		ID: "runbook", Title: "Runbook", Page: testsPage, Unnumbered: true,
		Summary: "Incidents that need an operator: how to detect them, fix them, and confirm the fix",
	}
	entries := append(nightly(plan), seldom(plan)...)
	if elsewhere(plan) {
		entries = runbookElsewhere(plan)
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"The statements are for the [table of this document](#constraints).")})
	} else {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"`oncebox top` shows current activity, and `oncebox stuck` lists what needs an operator. Commands that change data record who ran them and why; " +
				"`--dry-run` only previews the change. For details, see [operations](" + guide + ").")})
	}
	if plan.On(design.MongoDB) {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"Use [the command for MongoDB](" + manual + "mongodb.md#operating), which reads `ONCEBOX_MONGODB_URL`.")})
	} else if plan.Store.Known() {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf("The page on " + storePage(plan) + " says how to run the commands on this store.")})
	}
	for _, one := range entries {
		if !happens(plan, one.id) {
			continue
		}
		section.Blocks = append(section.Blocks,
			document.Heading{ID: one.id, Title: plain(one.title)}, document.Paragraph{Text: one.sign})
		if one.look != "" {
			section.Blocks = append(section.Blocks, document.Code{Language: map[bool]string{true: "sql", false: "sh"}[one.query], Text: one.look})
		}
		section.Blocks = append(section.Blocks, document.Paragraph{Text: append(one.do, append(document.Textf(" **Resolved when** "), one.over...)...)})
	}
	return section, true
}

// nightly are entries about intents and their effects.
func nightly(plan design.Plan) []entry {
	frozen, twice := "oncebox doctor", document.Textf("Check whether any effect was repeated. ")
	first := document.Textf("First find out whether the effect happened. ")
	sign := document.Textf("To find the differences, export the provider’s payments with the columns `idempotency_key`, `object` and `took_effect`.")
	if happens(plan, divergence) {
		frozen, twice = reconcile(plan, "24h")+"\n"+frozen, document.Textf("Refund the extra payments reported as `repeated`. ")
		first = document.Textf("Look for these keys at the provider first. ")
	}
	if names := exporting(plan); len(names) > 1 {
		sign = append(sign, document.Textf(" Do this for each provider: %s.", all(monos(names)))...)
	}
	return []entry{
		stuckEntry(plan),
		{
			id: unknownEnd, title: "An outcome is unknown",
			sign: document.Textf("A process died during a call, or the answer was lost, and the remote service may not recognise a retry."),
			look: "oncebox records list\n" +
				"oncebox records show \"$CLAIM\" --provider-keys\n" +
				"oncebox records complete \"$CLAIM\" --expect-version 3 --why \"is on the statement\"",
			do: append(first, document.Textf("If the effect happened, run `complete` and make the related writes yourself. If it was refused, run `fail`. "+
				"If nothing happened and no call is in flight, run `release`: the next attempt uses the same keys. Pass the version that `show` printed.")...),
			over: document.Textf("`oncebox records list` prints `none`."),
		},
		{
			id: divergence, title: "Our records differ from a provider’s",
			sign: sign,
			look: reconcile(plan, "72h"),
			do: document.Textf("`unrecorded` is paid at the provider but not recorded here: add `--apply`, then book the payment. `repeated` is one intent with several payments: " +
				"if the customer has paid each, refund all but one. `missing` is completed here but not in the export: look for it at the provider, and never charge again only because an export lacks it."),
			over: document.Textf("the command exits with status 0."),
		},
		{
			id: splitBrain, title: "Two processes handled the same intent",
			sign: document.Textf("`oncebox_leases_lost_total` grows: a process froze for longer than its lease, another took over, and then the first resumed. " +
				"Its result was rejected, but a call that it had in flight may have arrived."),
			look: frozen,
			do:   append(twice, document.Textf("Then find out why processes freeze: a CPU limit, swapping, a lease of a few seconds.")...),
			over: document.Textf("the counter stops increasing."),
		},
		{
			id: flooding, title: "A client creates too many keys",
			sign: document.Textf("Its requests get 429. Other clients are not affected."),
			look: "oncebox keys flooding",
			do:   document.Textf("Block the client at the ingress, or contact its owner. If the volume is legitimate, raise `NewKeys`."),
			over: document.Textf("`oncebox_flooded_total` stops increasing."),
		},
	}
}

const heldOpen = "a transaction is held open, which the database ends automatically"

// stuckEntry is about leases, or about transactions where there are no leases.
func stuckEntry(plan design.Plan) entry {
	one := entry{
		id: stuck, title: "An intent is stuck",
		sign: document.Textf("Its record stays PROCESSING, and its lease has expired."),
		look: "oncebox records list --status processing\noncebox records show \"$CLAIM\" --provider-keys",
		do:   after("The next attempt takes it over automatically.", plan),
		over: document.Textf("`oncebox stuck` prints `none`."),
	}
	if !happens(plan, unknownEnd) && plan.Store.Known() {
		one.sign = document.Textf(plan.ByStore("",
			"A transaction holds its claim, and its messages wait. A process ends its own once it is idle for 1.25 times `HandlerTimeout`. "+mongoDeaths,
			"A claim has a marker, and its duplicates wait. "+markerLasts))
		one.look = plan.ByStore("", "oncebox top\noncebox doctor", "oncebox top")
		one.do = document.Textf("Nothing has to be ended by hand: the work is rolled back and retried. Find out why handlers hang or processes die.")
		one.over = document.Textf("`idempotency_lock_timeouts_total` stops increasing.")
	} else if !happens(plan, unknownEnd) {
		one.sign = document.Textf("A process holds its transaction open. The database ends it after 1.25 times `HandlerTimeout`. Until then its messages wait.")
		one.look, one.query = openTransactions, true
		one.do = document.Textf("You can safely end it with `SELECT pg_terminate_backend(pid)`: its work is rolled back and retried.")
		one.over = document.Textf("the query finds nothing.")
	}
	if actions, _ := protected(plan); happens(plan, unknownEnd) && len(some(actions, goes(design.RollBack))) > 0 {
		one.do = append(one.do, document.Textf(" If no record is listed, %s.",
			plan.ByStore(heldOpen, heldOpen, "a claim has a marker, which runs out by itself"))...)
	}
	return one
}

// after appends what to do if no attempt takes over the expired lease.
func after(text string, plan design.Plan) document.Text {
	if !happens(plan, unknownEnd) {
		return document.Textf("%s", text)
	}
	return document.Textf("%s If there is no further attempt, continue as described [below](#unknown-end).", text)
}

// openTransactions is the query of docs/operations.md.
const openTransactions = `SELECT pid, application_name, state, now() - xact_start AS open
FROM pg_stat_activity
WHERE datname = current_database() AND xact_start < now() - interval '1 minute'
ORDER BY xact_start;`

// seldom are entries about what is between processes: sagas, dead letters, the outbox, clean-up.
func seldom(plan design.Plan) []entry {
	saga := ""
	if sagas := those(plan, of(design.Saga)); len(sagas) == 1 {
		saga = " " + shellWord(registered(sagas[0]))
	}
	redrive, again := "\noncebox dead redrive --consumer "+shellWord(consumerOf(plan))+" --why \"the cause is fixed\"", "A redrive runs nothing twice."
	if plan.On(design.Redis) {
		redrive, again = "", "Redis has no outbox for a redrive: `release` each other letter, send what `show --payload` prints, and `drop` it."
	}
	return []entry{
		{
			id: parkedSagas, title: "A saga needs an operator",
			sign: document.Textf("Some of its steps are done, and it can neither continue nor be compensated."),
			look: "oncebox saga list" + saga + " --reasons\n" +
				"oncebox saga retry \"$INSTANCE\" --why \"the provider is back\"",
			do: document.Textf("Fix the cause first. Use `mark-done` for a step that you performed manually, and `turn-back` to compensate a saga that is no longer wanted. "+
				"If it is UNKNOWN, resolve its record %s: the saga then resumes automatically.", leads(plan, unknownEnd, "first")),
			over: document.Textf("`oncebox saga list` prints `none`."),
		},
		{
			id: deadLetters, title: "Messages were dead-lettered",
			sign: document.Textf("They are stored in full, and no longer block the queue."),
			look: "oncebox dead list --reasons" + redrive,
			do:   document.Textf("Fix the cause first. Dead letters of the class `key_reused` would be rejected again: have their sender use new keys, then `drop` them. " + again),
			over: document.Textf("`oncebox dead list` prints `none`."),
		},
		{
			id: relayBehind, title: "The outbox has a backlog",
			sign: document.Textf("Messages are stored, but not yet published. Nothing is lost."),
			look: "oncebox outbox status\noncebox outbox parked --dead",
			do: document.Textf("If no relay is running, start the program that has one. If the broker is unavailable, fix that. " +
				"A dead message blocks later ones with its ordering key: fix the cause shown under `ERROR`, then run `oncebox outbox retry --dead`."),
			over: document.Textf("`OLDEST` is `-`."),
		},
		growthEntry(plan),
	}
}

func growthEntry(plan design.Plan) entry {
	if plan.Expires() {
		return itemsGrowth(plan)
	}
	return entry{
		id: partitions, title: plan.ByStore("The tables grow", "The collections grow"),
		sign: document.Textf(plan.ByStore("There are no partitions to create or drop: 64 daily tables are used in rotation, and clean-up empties the oldest.",
			"Only clean-up deletes expired documents. Don’t add a TTL index instead.")),
		look: "oncebox sweep status\noncebox sweep",
		do: document.Textf(plan.ByStore("`oncebox sweep` cleans up now and reports what blocks it, usually a transaction that was left open.",
			"`oncebox sweep` cleans up now. What a backlog or a dead letter still needs is kept.")),
		over: document.Textf("`oncebox sweep status` shows that each part was swept minutes ago."),
	}
}

// registered is the name that the database has for an action.
func registered(a design.Action) string { return cmp.Or(a.Registered, a.Name) }

// monos are names in the program.
func monos(names []string) (texts []document.Text) {
	for _, one := range names {
		texts = append(texts, mono(one))
	}
	return texts
}

// consumerOf is whose messages an example is about.
func consumerOf(plan design.Plan) string {
	actions, _ := protected(plan)
	for _, one := range some(actions, of(design.Message)) {
		return registered(one)
	}
	return ""
}

// reconcile is the command that compares records with what a provider says.
func reconcile(plan design.Plan, since string) string {
	name := "\"$PROVIDER\""
	if known := exporting(plan); len(known) > 0 {
		name = known[0]
	}
	return "oncebox reconcile --provider " + name + " --export payments.csv --since " + since
}

// exporting are the providers, by their profiles, whose payments can be compared with records.
func exporting(plan design.Plan) (names []string) {
	for _, a := range those(plan, owned) {
		for _, one := range a.Calls {
			if profile, known := design.Profile(one.Is); known && !slices.Contains(names, profile.Name) {
				names = append(names, profile.Name)
			}
		}
	}
	return names
}

// shellWord is a name that a shell takes as it is.
func shellWord(name string) string {
	if strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_./:@", r)
	}) || name == "" {
		return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	return name
}

// The anchors of the runbook's entries.
const (
	stuck       = "stuck"
	unknownEnd  = "unknown-end"
	divergence  = "divergence"
	splitBrain  = "split-brain"
	flooding    = "flooding"
	deadLetters = "dead-letters"
	relayBehind = "relay-behind"
	parkedSagas = "parked"
	partitions  = "partitions"
)

// happens reports whether a runbook entry applies to this system.
func happens(plan design.Plan, what string) bool {
	actions, _ := protected(plan)
	has := func(holds func(design.Action) bool) bool { return len(some(actions, holds)) > 0 }
	switch what {
	case stuck, partitions:
		return len(actions) > 0
	case unknownEnd, splitBrain:
		return has(owned)
	case divergence:
		return has(func(a design.Action) bool { return owned(a) && len(a.Calls) > 0 })
	case flooding:
		return has(func(a design.Action) bool { return a.Kind == design.Request && a.Scope.Is != design.Everyone })
	case deadLetters:
		return !elsewhere(plan) && has(of(design.Message))
	case relayBehind:
		return !elsewhere(plan) && (len(plan.Relays) > 0 || has(of(design.Webhook)))
	case parkedSagas:
		return has(of(design.Saga))
	}
	return false
}

// owned reports whether an action has a record with a lease, or is planned to get one.
func owned(a design.Action) bool {
	return a.Guard.Is == design.Lease || leased(a) || bare(a) && (a.Kind == design.Request || len(a.Calls) > 0)
}

// howTo returns a "what to do" link to a runbook entry, or nil if the entry does not apply.
func howTo(plan design.Plan, what string) document.Text {
	if !happens(plan, what) {
		return nil
	}
	return document.Textf(": %s", leads(plan, what, "what to do"))
}

// leads links words to a runbook entry, if it applies.
func leads(plan design.Plan, what, words string) document.Text {
	if !happens(plan, what) {
		return plain(words)
	}
	return document.Text{{Text: words, To: "#" + what}}
}

// link links words to a section, if the document has it.
func link(plan design.Plan, section func(design.Plan) (document.Section, bool), words string) document.Text {
	if one, is := section(plan); is {
		return document.Text{{Text: words, To: "#" + one.ID}}
	}
	return plain(words)
}
