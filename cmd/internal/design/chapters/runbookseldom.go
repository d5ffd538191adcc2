package chapters

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// seldom are entries about what is between processes: sagas, dead letters, the outbox, clean-up.
func seldom(plan design.Plan) []entry {
	saga := ""
	if sagas := those(plan, of(design.Saga)); len(sagas) == 1 {
		saga = " " + shellWord(registered(sagas[0]))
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
			look: "oncebox dead list --reasons\n" +
				"oncebox dead redrive --consumer " + shellWord(consumerOf(plan)) + " --why \"the cause is fixed\"",
			do: document.Textf("Fix the cause first. Dead letters of the class `key_reused` would be rejected again: have their sender use new keys, then `drop` them. " +
				"A redrive runs nothing twice."),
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
		{
			id: partitions, title: "The tables grow",
			sign: document.Textf("There are no partitions to create or drop: 64 daily tables are used in rotation, and clean-up empties the oldest."),
			look: "oncebox sweep status\noncebox sweep",
			do:   document.Textf("`oncebox sweep` cleans up now and reports what blocks it, usually a transaction that was left open."),
			over: document.Textf("`oncebox sweep status` shows that each part was swept minutes ago."),
		},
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
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:@", r))
	}) || name == "" {
		return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	return name
}
