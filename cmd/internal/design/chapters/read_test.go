package chapters_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// shop is the document of the shop, after a change.
func shop(change func(*design.Facts)) document.Document {
	facts := designtest.Shop()
	if change != nil {
		change(&facts)
	}
	return write(facts)
}

func write(facts design.Facts) document.Document {
	return chapters.Write(design.Plan{Facts: facts}, time.Date(2026, 12, 23, 0, 0, 0, 0, time.UTC))
}

// action is one of the facts, by its name.
func action(t *testing.T, facts *design.Facts, name string) *design.Action {
	t.Helper()
	for i := range facts.Actions {
		if facts.Actions[i].Name == name {
			return &facts.Actions[i]
		}
	}
	require.Fail(t, "no action of that name", name)
	return nil
}

// texts are all that stands in a document, a row or a paragraph each.
func texts(written document.Document) []document.Text {
	found := []document.Text{written.Lead, written.Footer}
	for _, points := range written.Points {
		found = append(found, inBlock(document.List{Items: points.Items})...)
	}
	for _, section := range written.Sections {
		found = append(found, inSection(section)...)
	}
	return found
}

func inSection(section document.Section) (found []document.Text) {
	found = append(found, document.Textf("%s: %s", section.Title, section.Summary))
	for _, block := range section.Blocks {
		found = append(found, inBlock(block)...)
	}
	return found
}

func inBlock(block document.Block) (found []document.Text) {
	switch block := block.(type) {
	case document.Paragraph:
		return []document.Text{block.Text}
	case document.List:
		for _, item := range block.Items {
			found = append(found, item.Text)
		}
	case document.Table:
		for _, row := range block.Rows {
			var joined document.Text
			for _, cell := range row.Cells {
				joined = append(append(joined, cell...), document.Span{Text: " | "})
			}
			found = append(found, joined)
		}
	case document.Code:
		return []document.Text{{{Text: block.Text}}}
	case document.Heading:
		return []document.Text{block.Title}
	case document.Figure:
		for _, beside := range block.Beside {
			found = append(found, inBlock(beside)...)
		}
	}
	return found
}

func said(written document.Document) string {
	var all strings.Builder
	for _, text := range texts(written) {
		all.WriteString(text.String() + "\n")
	}
	return all.String()
}

func section(t *testing.T, written document.Document, id string) document.Section {
	t.Helper()
	for _, one := range written.Sections {
		if one.ID == id {
			return one
		}
	}
	require.Fail(t, "no section of that name", id)
	return document.Section{}
}
