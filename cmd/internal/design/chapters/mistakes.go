package chapters

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// mistake is one that others have made, and that this system might.
type mistake struct {
	// here says what keeps it from happening in this system, or what to do.
	name, then, here document.Text
	from             []document.Source
	// rule is the name of the source check that finds this mistake.
	rule string
}

// mistakesSection lists the mistakes found in the program, then those specific to its stack, then the general ones.
func mistakesSection(plan design.Plan) (document.Section, bool) {
	if len(plan.Actions) == 0 {
		return document.Section{}, false
	}
	section := document.Section{
		ID: "mistakes", Title: "Mistakes to avoid", Page: securityPage,
		Summary: "Common mistakes with this stack, and how this system avoids them",
	}
	if made := noted(plan); len(made) > 0 {
		section.Blocks = append(section.Blocks,
			document.Paragraph{Text: document.Textf("**Found in this program:**")}, document.List{Items: made})
	}
	if plan.Brief {
		section.Title, section.Summary = "Mistakes", "What the checks of the source code have found"
		return section, len(section.Blocks) > 0
	}
	invited := slices.DeleteFunc(invitedMistakes(plan), func(one mistake) bool {
		// If a program that was read had a Deduplicator, that would be noted.
		return one.rule != "" && slices.ContainsFunc(plan.Noted, func(f design.Finding) bool { return f.Rule == one.rule }) ||
			one.rule == "deduplicator" && says(plan, document.Program)
	})
	table := document.Table{Columns: []string{"Mistake", "Consequence", "In this system"}}
	if elsewhere(plan) {
		table.Columns[2] = "Instead"
	} else if len(those(plan, protectedHere)) == 0 {
		table.Columns[2] = "With oncebox"
	}
	for _, one := range append(invited, commonMistakes(plan)...) {
		table.Rows = append(table.Rows, document.Row{
			Cells: []document.Text{one.name, one.then, one.here}, From: one.from,
		})
	}
	switch len(invited) {
	case 0:
	case 1:
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf("The first is specific to this system’s stack.")})
	default:
		section.Blocks = append(section.Blocks, document.Paragraph{
			Text: document.Textf("The first %s are specific to this system’s stack.", number(len(invited)))})
	}
	section.Blocks = append(section.Blocks, table)
	return section, true
}

// noted are the mistakes that the program makes, each kind once with all its places.
func noted(plan design.Plan) (made []document.Paragraph) {
	var rules []string
	for _, one := range plan.Noted {
		kind := one.Rule + "\n" + one.Text.String()
		at := slices.Index(rules, kind)
		if at < 0 {
			at, rules, made = len(rules), append(rules, kind), append(made, document.Paragraph{Text: one.Text})
		}
		made[at].From = once(made[at].From, one.From)
	}
	return made
}

// number is a small number in words.
func number(count int) string {
	words := strings.Fields("none one two three four five six seven eight nine ten eleven twelve")
	if count < len(words) {
		return words[count]
	}
	return document.Textf("%d", count).String()
}

// imported says where the program uses a module, whatever its version.
func imported(plan design.Plan, module string) (from []document.Source) {
	for _, one := range plan.Imports {
		if one.Is == module || strings.HasPrefix(one.Is, module+"/") {
			from = append(from, one.From...)
		}
	}
	return from
}

// commonMistakes returns the mistakes that are independent of the stack and apply to this system.
func commonMistakes(plan design.Plan) (common []mistake) {
	add := func(is bool, name string, then, here document.Text, from []document.Source) {
		if is {
			common = append(common, mistake{name: document.Textf(name), then: then, here: here, from: from})
		}
	}
	ours := !elsewhere(plan)
	either := func(here, instead string) document.Text {
		if ours {
			return document.Textf(here)
		}
		return document.Textf(instead)
	}
	ends := "Idle transactions time out, by the database’s clock."
	if len(those(plan, owned)) > 0 {
		ends = "Leases expire and idle transactions time out, by the database’s clock."
	}
	if plan.Expires() {
		ends = plan.Worded("What a dead process holds runs out, by [PostgreSQL’s clock](#concurrency).")
	} else if plan.On(design.MongoDB) {
		ends = "The transaction of a dead process is [ended](#partial-failure) without comparing clocks."
		if len(those(plan, owned)) > 0 {
			ends += " Leases expire by the database’s clock."
		}
	}
	rest := document.Textf("The key identifies only the intent.")
	if len(those(plan, func(a design.Action) bool { return a.Fingerprint.Is })) > 0 {
		rest = document.Textf("The key identifies the intent. [Fingerprints](#fingerprints) compare the rest.")
	}
	decides, from := unique(plan)
	add(true, "Checking first, then inserting", document.Textf("Two processes check at the same time, and both insert."), decides, from)
	clicks := those(plan, func(a design.Action) bool {
		for _, one := range a.Again {
			if one.Is == design.DoubleClick {
				return true
			}
		}
		return a.Kind == design.Request
	})
	add(len(clicks) > 0, "A button that is disabled after the click", document.Textf("It stops neither a reload nor a proxy that tries again."),
		document.Textf("Keep it for usability. The key is what blocks duplicates."), sources(clicks, placed))
	add(true, "A timestamp in the key", document.Textf("`%s-14:59` and `%s-15:01` are two intents.", exampleKey(plan), exampleKey(plan)),
		either("A key whose name or type looks like a timestamp is rejected at startup.", "Generate the key once, where the intent is created, and store it there."), nil)
	add(true, "The whole message as the key", document.Textf("A deliberate second, identical order is dropped, while a retry with a new trace id runs again."),
		rest, nil)
	calls := those(plan, func(a design.Action) bool { return len(a.Calls) > 0 })
	own := "Our own writes are protected by claims."
	if onRedis(plan) {
		own = "Our own writes run under the lease. They don’t commit with its record, so a recovery can repeat them."
	}
	add(len(calls) > 0, "Trusting the provider alone", document.Textf("It prevents a second charge, but not our second invoice or parcel."),
		either(own, "Protect your own writes with a claim, too."), sources(calls, placed))
	add(true, "A lock that never expires, or uses the process’s clock", document.Textf("A crash blocks the intent forever; a wrong clock frees it too early."),
		either(ends, "Give each lock an expiry, and compare it with the database’s clock."), nil)
	unsealed := those(plan, func(a design.Action) bool { return a.Answers.Is == "full" && !a.Sealed.Is })
	add(len(unsealed) > 0 || !ours, "Storing full answers in clear text", document.Textf("Read access to the database or a backup exposes them."),
		either("Check what they contain: [security](#security).", "Encrypt them, or store only their status."),
		sources(unsealed, func(a design.Action) []document.Source { return a.Answers.From }))
	grown := document.Textf("The table and its indexes grow without limit, and lookups slow down.")
	if plan.Store.Known() {
		grown = plain(plan.ByStore("", "The collections and their indexes grow without limit.", "The server’s memory fills up.", "The table grows without limit."))
	} else if ours {
		grown = document.Textf("A million keys a day take %d GB a year.", claimBytes*365/1000)
	}
	add(true, "Keys that are kept forever", grown, swept(plan), plan.Sweeps.From)
	return common
}

// unique names the constraints that replace a check before the insert.
func unique(plan design.Plan) (document.Text, []document.Source) {
	if elsewhere(plan) {
		return document.Textf("Insert the key first, and let the primary key reject the duplicate."), nil
	}
	if plan.Expires() {
		return document.Textf("A claim is written only if there is none, in one step."), nil
	}
	key := plan.ByStore("The primary key", "The `_id`")
	var held []document.Text
	var from []document.Source
	for _, one := range plan.Once {
		if one.Is.Held {
			held = append(held, mono(one.Is.Table))
			from = append(from, one.From...)
		}
	}
	if len(held) > 0 {
		return document.Textf(key+" of the claims rejects the duplicate, as does a unique index of %s.", all(held)), from
	}
	return document.Textf(key + " of the claims rejects the duplicate."), nil
}

// exampleKey is one of this system.
func exampleKey(plan design.Plan) string {
	for _, one := range plan.Actions {
		if length := len(one.Key.Is.Example); length > 0 && length <= 20 && (one.Key.Is.By == design.Server || one.Key.Is.By == design.Derived) {
			return one.Key.Is.Example
		}
	}
	return "order-61"
}

// swept says how keys are forgotten.
func swept(plan design.Plan) document.Text {
	switch {
	case elsewhere(plan):
		return document.Textf("Delete expired rows every hour, in small batches. Above a million a day, use daily tables and truncate them.")
	case plan.Expires():
		return document.Textf("They [expire](#partial-failure) by themselves.")
	case plan.On(design.MongoDB) && plan.Sweeps.Known():
		return document.Textf("[Clean-up](#partial-failure) deletes them in batches, without a TTL index.")
	case plan.Sweeps.Is == "sweeper":
		return document.Textf("Clean-up runs every %s by default. Claims with a stable time are stored in daily tables, each emptied at once.", span(sweptEvery))
	case plan.Sweeps.Known():
		return document.Textf("`oncebox sweep` removes them. Claims with a stable time are stored in daily tables, each emptied at once.")
	}
	if len(those(plan, protectedHere)) == 0 {
		return document.Textf("A `consumer.Sweeper` removes them, or `oncebox sweep`.")
	}
	return document.Textf("No clean-up was found: [what to do](#partitions).").Toned(document.Risky)
}
