package design_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/test/kit/browser"
)

// chromium is one for all tests.
var chromium context.Context

func TestMain(m *testing.M) {
	opened, end, err := browser.Open(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	chromium = opened
	failed := m.Run()
	end()
	os.Exit(failed)
}

// shop is the document of a whole system.
func shop() document.Document {
	return chapters.Write(design.New(design.Merge(designtest.Shop())), time.Date(2026, 12, 18, 0, 0, 0, 0, time.UTC))
}

// wide has words that are longer than a line, and letters of many languages, wherever people write.
func wide() document.Document {
	text := strings.Repeat("W", 50) + " " + strings.Repeat("a_b", 12) + " חשבונית " + strings.Repeat("請求書", 10)
	words := document.Textf("**%s**\n`%s`", text, text)
	said := []document.Paragraph{{Text: words, From: []document.Source{{By: document.Person, File: strings.Repeat("folder/", 40) + "oncebox.yaml", Line: 1}}}}
	return document.Document{
		Kind: "Idempotency design", Title: text, Lead: words, Footer: words, Points: []document.Points{{Title: text, Items: said}, {Title: text, Items: said, Beside: true}},
		Sections: []document.Section{{ID: "all", Title: text, Blocks: []document.Block{
			said[0], document.List{Items: said}, document.Code{Text: text}, document.Heading{ID: "more", Title: words},
			document.Table{Columns: []string{"Action", text, "Key", "Then"}, Rows: []document.Row{{Cells: []document.Text{words, words, words, words}, From: said[0].From}}},
		}}},
	}
}

// tall has a drawing of a saga with 12 steps, which a sheet has to hold.
func tall(t *testing.T) document.Document {
	var steps []string
	for i := range 12 {
		steps = append(steps, fmt.Sprintf(`{"name":"reserve-place-%d","kind":"leased","undo":"leased"}`, i))
	}
	drawn, err := saga.Draw("travel", []byte("["+strings.Join(steps, ",")+"]"))
	require.NoError(t, err)
	beside := []document.Block{document.Paragraph{Text: document.Textf("It is read downwards.")}}
	return document.Document{Title: "Travel", Sections: []document.Section{{ID: "sagas", Title: "Sagas", Blocks: []document.Block{
		document.Heading{ID: "travel", Title: document.Textf("`travel`")}, document.Figure{Drawing: drawn, Beside: beside},
	}}}}
}

func TestDocument_HasNoFaultsWhereverItIs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(folder string, doc document.Document, layout document.Layout) {
		files, err := document.Write(doc, document.HTML, layout)
		require.NoError(t, err)
		for _, file := range files {
			name := filepath.Join(dir, "written", folder, file.Name)
			require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
			require.NoError(t, os.WriteFile(name, file.Content, 0o644))
		}
	}
	write("folder", shop(), document.Folder)
	write("wide", wide(), document.Single)
	write("tall", tall(t), document.Single)
	moved := filepath.Join(dir, "moved to büro #3")
	require.NoError(t, os.Rename(filepath.Join(dir, "written"), moved))
	faults, err := browser.Faults(chromium, moved)
	require.NoError(t, err)
	require.Empty(t, faults)
}

func TestExampleDocuments_HaveNoFaults(t *testing.T) {
	t.Parallel()
	faults, err := browser.Faults(chromium, "../../../docs/example-design")
	require.NoError(t, err)
	require.Empty(t, faults)
}
