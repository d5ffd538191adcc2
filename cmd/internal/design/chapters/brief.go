package chapters

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// general returns blocks that hold for every system, unless the document is brief.
func general(plan design.Plan, blocks ...document.Block) []document.Block {
	if plan.Brief {
		return nil
	}
	return blocks
}

// inManual has the manual's pages by the anchors of what a brief document may leave out.
var inManual = map[string]string{
	"requests": "guarantees.md", "security": "security.md", "mistakes": "doctor.md", "metrics": "monitoring/README.md#alerts", "tests": "testing.md",
	"runbook": "operations.md", "build-order": "consumers.md#observe-mode", "constraints": "doctor.md#what-it-does-not-check",
	stuck: "operations.md#stuck-records", unknownEnd: "operations.md#unknown-outcomes", divergence: "reconcile.md", splitBrain: "operations.md#lost-leases",
	flooding: "operations.md#key-flooding", deadLetters: "operations.md#dead-letters", relayBehind: "operations.md#relay-behind",
	parkedSagas: "operations.md#parked-sagas", partitions: "operations.md#clean-up",
}

// ownFacts reports whether a section of this ID says more of the system than the manual does.
func ownFacts(plan design.Plan, id string) bool {
	switch id {
	case "security":
		return len(those(plan, func(a design.Action) bool { return a.Kind == design.Request && protectedHere(a) })) > 0
	case "build-order":
		return len(those(plan, func(a design.Action) bool { return bare(a) || a.Observes.Is })) > 0
	}
	return !slices.Contains([]string{"metrics", "tests", "runbook", "files"}, id)
}

// storePage links to the manual's page on a store other than PostgreSQL.
func storePage(plan design.Plan) string {
	return "[" + plan.Store.Is.Name + "](" + manual + strings.ToLower(plan.Store.Is.Name) + ".md)"
}

// shorten removes the general sections, and leads the links to them into the manual.
func shorten(plan design.Plan, written *document.Document) {
	written.Sections = slices.DeleteFunc(written.Sections, func(one document.Section) bool { return !ownFacts(plan, one.ID) })
	store := plan.ByStore("", "Its page on "+storePage(plan)+" says what differs on this store. ")
	written.Sections = append(written.Sections, document.Section{
		ID: "general", Title: "What holds for every system", Page: testsPage, Unnumbered: true, Summary: "Links to the manual of oncebox",
		Blocks: []document.Block{document.Paragraph{Text: document.Textf(
			"The manual has the [guarantees](" + manual + "guarantees.md), [terms](" + manual + "glossary.md), [security](" + manual + "security.md), " +
				"[common mistakes](" + manual + "doctor.md), [alerts](#metrics), [tests](#tests) and the [runbook](#runbook). " + store +
				"`oncebox design --detail full` writes them out for this system.")}},
	})
	var there []string
	for _, section := range written.Sections {
		there = append(there, section.ID)
		for _, block := range section.Blocks {
			if heading, is := block.(document.Heading); is {
				there = append(there, heading.ID)
			}
		}
	}
	written.Relink(func(anchor string) string {
		if page := inManual[anchor]; page != "" && !slices.Contains(there, anchor) {
			return manual + page
		}
		return "#" + anchor
	})
}
