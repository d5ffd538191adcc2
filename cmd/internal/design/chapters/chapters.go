package chapters

import (
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// first is the number of points per list on the first screen. The rest get their own section.
const first = 7

// Write turns a plan into a document. It omits sections that do not apply to the system.
func Write(plan design.Plan, date time.Time) document.Document {
	written := document.Document{
		Kind: "Idempotency design", Title: plan.System.Or("This system"), Lead: lead(plan),
		Date: date, Footer: footer(plan),
	}
	plan = intended(plan)
	plan.Brief = plan.Brief && !elsewhere(plan) // the manual is of no use to other stacks
	open, more := pointsOf(plan)
	written.Points = open
	for _, section := range []func(design.Plan) (document.Section, bool){
		actionsSection, effectsSection, keysSection, fingerprintsSection, requestsSection, concurrencySection, failureSection,
		collectionsSection, itemsSection, providersSection, sagasSection, securitySection, mistakesSection, metricsSection, testsSection, buildOrderSection,
		func(design.Plan) (document.Section, bool) { return more, len(more.Blocks) > 0 },
		runbookSection, filesSection,
	} {
		if one, is := section(plan); is {
			written.Sections = append(written.Sections, one)
		}
	}
	if plan.Brief {
		shorten(plan, &written)
	}
	return written
}

// lead returns the document's opening summary.
func lead(plan design.Plan) document.Text {
	var what []document.Text
	for _, kind := range []struct {
		is      design.Kind
		several string
	}{
		{design.Message, "messages"}, {design.Request, "requests"}, {design.Webhook, "webhooks"},
		{design.Saga, "sagas"}, {design.Job, "jobs"}, {design.Call, "calls"},
	} {
		if len(those(plan, of(kind.is))) > 0 && (kind.is != design.Saga || len(what) == 0) {
			what = append(what, plain(kind.several))
		}
	}
	if len(what) == 0 {
		return plain("No repeatable operation was found.")
	}
	text := upper(document.Textf("%s may arrive more than once. Each must take effect only once", all(what)))
	switch points := len(findings(plan)) + len(plan.Unmet); points {
	case 0:
		text = append(text, plain(".")...)
	case 1:
		text = append(text, plain("; one point is still open.")...)
	default:
		text = append(text, document.Textf("; %s points are still open.", number(points))...)
	}
	if elsewhere(plan) {
		text = append(text, elsewhereLead(plan)...)
	}
	return text
}

// pointsOf are the lists on the first screen, and a section for what has no room there.
func pointsOf(plan design.Plan) (lists []document.Points, more document.Section) {
	more = document.Section{
		ID: "more", Title: "More points", Unnumbered: true,
		Summary: "Open points and assumptions that do not fit on the first page",
	}
	for _, one := range []document.Points{
		{Title: "Decided", Items: plan.Decided},
		{Title: "Open", Items: findings(plan), Beside: len(plan.Decided) > 0},
		{Title: "Not met", Items: unmet(plan), Beside: len(plan.Decided) > 0},
		{Title: "Not verified", Items: plan.Unverified, Beside: len(plan.Decided) > 0},
		{Title: "Assumed, not confirmed", Items: plan.Assumed, Beside: len(plan.Decided) > 0, Soft: true},
	} {
		if len(one.Items) == 0 {
			continue
		}
		if len(one.Items) > first+1 {
			rest := one.Items[first:]
			more.Blocks = append(more.Blocks, document.Heading{ID: "more-" + anchor(strings.TrimSuffix(strings.TrimSuffix(one.Title, " met"), ", not confirmed")), Title: plain(one.Title)}, document.List{Items: rest})
			one.Items = append(slices.Clone(one.Items[:first]), document.Paragraph{Text: document.Textf("[%d more](#more)", len(rest))})
		}
		lists = append(lists, one)
	}
	return lists, more
}

// findings lists the worst finding of each rule first, so that a frequent rule does not hide the others.
func findings(plan design.Plan) []document.Paragraph {
	var worst, others []document.Paragraph
	seen := make(map[string]bool)
	for _, one := range plan.Open {
		if same := saysMore[one.Rule]; same != "" && slices.ContainsFunc(plan.Unmet, func(d design.Deviation) bool { return d.Rule == same }) {
			continue
		}
		into := &others
		if len(plan.Open) <= first || !seen[one.Rule] {
			into = &worst
		}
		seen[one.Rule] = true
		text := one.Text
		if slices.ContainsFunc(plan.Noted, func(noted design.Finding) bool { return noted.Rule == one.Rule }) {
			text = document.Textf("%s [What to do](#mistakes).", headline(one.Text))
		}
		*into = append(*into, document.Paragraph{Text: text, From: one.From})
	}
	return append(worst, others...)
}

// saysMore maps the rule of a finding to the unmet requirement that makes it redundant.
var saysMore = map[string]string{"unprotected": "no-recovery", "no-fingerprint": "no-fields"}

// headline returns the bold first sentence of text, or all of text if there is none.
func headline(text document.Text) document.Text {
	for i, one := range text {
		if one.Style == document.Bold && strings.HasSuffix(one.Text, ".") {
			return text[:i+1]
		}
	}
	return text
}

// unmet says of each requirement that is not met what there is instead.
func unmet(plan design.Plan) (items []document.Paragraph) {
	for _, one := range plan.Unmet {
		items = append(items, document.Paragraph{Text: document.Textf("%s %s", one.Missing, one.Instead), From: one.From})
	}
	return items
}

// footer names the sources of the document.
func footer(plan design.Plan) document.Text {
	var from []document.Text
	for _, one := range []struct {
		by   document.Origin
		name document.Text
	}{{document.Program, plain("the program")}, {document.Running, plain("the database")}, {document.Person, mono("oncebox.yaml")}} {
		if says(plan, one.by) {
			from = append(from, one.name)
		}
	}
	if len(from) == 0 {
		return document.Textf("Written by `oncebox design`.")
	}
	return document.Textf("Written by `oncebox design` from %s. Don’t edit this document: `oncebox design --check` compares %s.", all(from),
		verb(len(from), "the two", "it with them"))
}

// says reports whether any fact about the system or its actions has this origin.
func says(plan design.Plan, by document.Origin) bool {
	from := once(plan.System.From, plan.Language.From, plan.Runs.From, plan.Schema.From, plan.Sweeps.From)
	for _, a := range plan.Actions {
		from = append(from, slices.Concat(a.Places, a.Guard.From, a.Damage.From, a.Does.From, a.Scope.From, a.Key.From, a.Retention.From)...)
	}
	return slices.ContainsFunc(from, func(s document.Source) bool { return s.By == by })
}
