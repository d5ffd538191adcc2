package document_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

// drawing is one of two places.
type drawing struct{}

func (drawing) Mermaid() string { return "flowchart TD\n  a[ask] -- yes --> b{a < b & c}\n" }
func (drawing) SVG() string {
	return `<svg viewBox="0 0 9 9"><rect width="9" height="9"/></svg>`
}

var limits = []Source{{By: Program, File: "shop/protect.go", Line: 44}, {By: Person, File: "oncebox.yaml", Line: 9}}

// shop is a small document with everything in it.
func shop() Document {
	return Document{
		Kind: "Idempotency design", Title: "Shop", Lead: Textf("Orders may come twice."),
		Points: []Points{
			{Title: "Decided", Items: []Paragraph{{Text: Textf("**Two clicks are one order.** See [](#times)."), From: limits[:1]}}},
			{Title: "Open", Beside: true, Items: []Paragraph{{Text: Textf("Nothing. See [the files](#files).")}}},
		},
		Sections: []Section{
			{ID: "actions", Title: "Actions", Summary: "what may come twice", Blocks: []Block{
				Table{Columns: []string{"Action", "If it ran twice"}, Rows: []Row{
					{Cells: []Text{Textf("`payments`\ncharges cards"), Textf("the customer pays twice")}, From: limits},
					{Cells: []Text{Textf("`billing`"), Textf("two invoices")}},
				}},
			}},
			{ID: "concurrency", Title: "Concurrency", Summary: "two at once", Page: "03-concurrency-and-recovery", Blocks: []Block{
				Figure{Drawing: drawing{}, Beside: []Block{Heading{ID: "a-request", Title: Textf("A request")}, Paragraph{Text: Textf("One is first.")}}},
				Heading{ID: "times", Title: Textf("Times")},
				Paragraph{Text: Textf("A lease is 30 s. It is renewed."), From: limits[:1]},
				List{Items: []Paragraph{{Text: Textf("Claims are kept for %d days.", 7)}}},
			}},
			{ID: "files", Title: "Files", Summary: "the code", Page: "04-files", Unnumbered: true, Blocks: []Block{
				Code{Language: "go", Text: "a := 1 // one\n"},
			}},
		},
		Date: time.Date(2026, 12, 18, 9, 0, 0, 0, time.UTC), Footer: Textf("Written by `oncebox design`."), Memory: []byte(`{"a":"b --> c & d"}`),
	}
}

func write(t *testing.T, doc Document, format Format, layout Layout) []File {
	t.Helper()
	files, err := Write(doc, format, layout)
	require.NoError(t, err)
	return files
}

// filled has sections of so many lines each, on pages of their own.
func filled(lines ...int) Document {
	doc := shop()
	doc.Points, doc.Sections = nil, doc.Sections[:1]
	for i, many := range lines {
		doc.Sections = append(doc.Sections, Section{
			ID: fmt.Sprint("s", i+1), Title: fmt.Sprint("Section ", i+1), Page: fmt.Sprintf("%02d-page-%d", i+1, i+1),
			Blocks: []Block{Code{Text: strings.Repeat("line\n", many)}},
		})
	}
	return doc
}
