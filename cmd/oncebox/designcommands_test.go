package main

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

// What a design document tells people to run can be run.
func TestDesign_CommandsInItAreThere(t *testing.T) {
	t.Parallel()
	checked := 0
	check := func(where, line string, whole bool) {
		for _, words := range commandsIn(strings.TrimSpace(line)) {
			mustBeThere(t, where, words, whole)
			checked++
		}
	}
	for _, section := range chapters.Write(design.Plan{Facts: designtest.Shop()}, time.Time{}).Sections {
		var texts []document.Text
		for _, block := range section.Blocks {
			switch block := block.(type) {
			case document.Code:
				if block.Language == "sh" {
					for line := range strings.Lines(block.Text) {
						check(section.ID, line, true)
					}
				}
			case document.Paragraph:
				texts = append(texts, block.Text)
			case document.List:
				for _, item := range block.Items {
					texts = append(texts, item.Text)
				}
			case document.Table:
				for _, row := range block.Rows {
					texts = append(texts, row.Cells...)
				}
			}
		}
		for _, text := range texts {
			for _, span := range text {
				if span.Style == document.Mono && strings.HasPrefix(span.Text, "oncebox ") {
					check(section.ID, span.Text, false)
				}
			}
		}
	}
	require.Greater(t, checked, 20)
}
