package chapters

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// filesSection shows the generated files verbatim, or excerpts of the long ones.
func filesSection(plan design.Plan) (document.Section, bool) {
	made, err := files.Make(plan, "")
	if err != nil { // the command reports this error when it writes the files
		return document.Section{}, false
	}
	intro := document.Textf("`oncebox design --code DIR` writes these files.")
	if !elsewhere(plan) && len(those(plan, protectedHere)) == 0 {
		intro = append(intro, document.Textf(" First `go get github.com/oncebox/oncebox`.")...)
	}
	summary := "Generated files: the protection of each action, fingerprints, tests, tables, alerts and clean-up"
	if plan.Store.Known() {
		summary = plan.ByStore("", "Generated files: alerts and clean-up", "Generated files: alerts")
		intro = append(intro, document.Textf(" Go code, tests and a schema are not generated for %s.", plan.Store.Is.Name)...)
	} else if !elsewhere(plan) {
		intro = append(intro, document.Textf(" They compile, and their tests pass on a real PostgreSQL. Put your handlers into `handlers_test.go`.")...)
	}
	section := document.Section{
		ID: "files", Title: "Files", Page: testsPage, Unnumbered: true, Summary: summary,
		Blocks: []document.Block{document.Paragraph{Text: intro}},
	}
	for _, one := range made {
		section.Blocks = append(section.Blocks, document.Heading{ID: fileAnchor(one.Name), Title: mono(one.Name)})
		section.Blocks = append(section.Blocks, fileBlocks(one)...)
	}
	return section, true
}

// protectedHere reports whether oncebox protects an action, so that the program has it.
func protectedHere(a design.Action) bool {
	return a.Guard.Is == design.Transaction || a.Guard.Is == design.Lease || a.Guard.Is == design.Steps
}

// fileAnchor is where a file is shown: "file-protect" for protect.go, "file-handlers" for handlers_test.go.
func fileAnchor(name string) string {
	name, _, _ = strings.Cut(name, ".")
	return "file-" + strings.TrimSuffix(name, "_test")
}

func fileBlocks(one files.File) []document.Block {
	text := document.Textf("%s", one.Summary)
	if one.Name == "unique.sql" {
		return []document.Block{document.Paragraph{Text: append(text, document.Textf(" They are in [](#constraints).")...)}}
	}
	if one.Long {
		text = append(text, document.Textf(" An excerpt of its %d lines:", strings.Count(one.Content, "\n"))...)
	}
	parts := make([]string, len(one.Shown))
	for i, part := range one.Shown {
		parts[i] = strings.TrimSuffix(part, "\n")
	}
	return []document.Block{document.Paragraph{Text: text}, document.Code{Language: one.Language, Text: strings.Join(parts, "\n\n")}}
}
