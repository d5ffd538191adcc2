package document_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

func TestCompare_NamesSentencesThatAreNoLongerTrue(t *testing.T) {
	t.Parallel()
	old, now := shop(), shop()
	old.Date = time.Date(2026, 12, 18, 23, 0, 0, 0, time.FixedZone("", -8*60*60)) // it is the 19th elsewhere
	now.Memory = []byte("{}")
	now.Sections[0].Blocks = []Block{
		Table{Columns: []string{"Action", "If it ran twice"}, Rows: []Row{
			{Cells: []Text{Textf("`billing`"), Textf("two invoices")}, From: limits},
			{Cells: []Text{Textf("`payments`\ncharges cards"), Textf("nothing")}, From: limits[1:]},
		}},
	}
	now.Sections[1].Blocks[2] = Paragraph{Text: Textf("A lease is 20 s. It is renewed."), From: limits[:1]}
	now.Sections[1].Blocks[3] = List{Items: []Paragraph{{Text: Textf("Claims are kept for %d days.", 7)}, {Text: Textf("a_b | *c*"), From: limits}}}
	for _, format := range []Format{HTML, Markdown} {
		for _, layout := range []Layout{Single, Folder} {
			was := write(t, old, format, layout)
			changes, err := Compare(was, shop())
			require.NoError(t, err)
			require.Empty(t, changes)

			changes, err = Compare(was, now)
			require.NoError(t, err)
			require.ElementsMatch(t, []Change{
				{"payments: the customer pays twice", "payments: nothing", limits[1:]},
				{"A lease is 30 s.", "A lease is 20 s.", limits[:1]},
				{"", "a_b | *c*", limits},
			}, changes, "%s %s", format, layout)
		}
	}
}

func TestCompare_CodeIsSaidAsItIs(t *testing.T) {
	t.Parallel()
	now := shop()
	now.Sections[2].Blocks = []Block{Code{Language: "go", Text: "a := b < c || d > `*e*` // ```\n"}}
	for _, format := range []Format{HTML, Markdown} {
		changes, err := Compare(write(t, shop(), format, Single), now)
		require.NoError(t, err)
		require.Equal(t, []Change{{"a := 1 // one", "a := b < c || d > `*e*` // ```", nil}}, changes)
	}
}

func TestCompare_HearsWhatSomebodyHasChangedByHand(t *testing.T) {
	t.Parallel()
	for _, format := range []Format{HTML, Markdown} {
		was := write(t, shop(), format, Single)
		was[0].Content = bytes.Replace(was[0].Content, []byte("One is first."), []byte("Both are first."), 1)
		changes, err := Compare(was, shop())
		require.NoError(t, err)
		require.Equal(t, []Change{{"Both are first.", "One is first.", nil}}, changes)
	}
}

func TestCompare_ARowWithANumberIsAboutWhatComesNext(t *testing.T) {
	t.Parallel()
	steps := func(state string) Document {
		doc := shop()
		doc.Sections[0].Blocks = []Block{Table{Columns: []string{"Step", "Do", "State"}, Rows: []Row{
			{Cells: []Text{Textf("1"), Textf("Make the tables"), Textf("%s", state)}},
		}}}
		return doc
	}
	for _, format := range []Format{HTML, Markdown} {
		changes, err := Compare(write(t, steps("next"), format, Single), steps("done"))
		require.NoError(t, err)
		require.Equal(t, []Change{{"Make the tables: next", "Make the tables: done", nil}}, changes)
	}
}
