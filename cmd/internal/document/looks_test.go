package document_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

func TestWrite_LongNamesBreakIntoPiecesOfALength(t *testing.T) {
	t.Parallel()
	for name, written := range map[string]string{
		"idempotency_store_claim_once":         "idempotency_store_<wbr>claim_once",
		"oncebox_provider_window_blocks_total": "oncebox_provider_window_<wbr>blocks_total",
		"examples/payments/main.go:24":         "examples/payments/<wbr>main.go:24",
		"idempotency_store_size":               "idempotency_store_size",
	} {
		require.Equal(t, written, paragraph(t, Textf("%s", name), HTML))
	}
}

func TestWrite_WordsOfAShortLinkStayTogether(t *testing.T) {
	t.Parallel()
	require.Equal(t, `see <a href="#files">what&nbsp;to&nbsp;do</a>`, paragraph(t, Textf("see [what to do](#files)"), HTML))
	require.Equal(t, `see <a href="#files">what to do in such a case</a>`, paragraph(t, Textf("see [what to do in such a case](#files)"), HTML))
}

func TestWrite_ColumnsShareTheFirstScreen(t *testing.T) {
	t.Parallel()
	first := func(points ...Points) string {
		doc := shop()
		doc.Points = points
		return string(write(t, doc, HTML, Single)[0].Content)
	}
	few, many := []Paragraph{{Text: Textf("a")}}, []Paragraph{{Text: Textf("a")}, {Text: Textf("b")}}
	require.Contains(t, first(Points{Items: many}, Points{Items: few, Beside: true}), `<div class="first">`)
	require.Contains(t, first(Points{Items: few}, Points{Items: many, Beside: true}), `<div class="first even">`)
	require.NotContains(t, first(Points{Items: few}), "<div>\n</div>", "an empty column takes room")
}

func TestWrite_ApostrophesOfPeopleArePrintedAsOurs(t *testing.T) {
	t.Parallel()
	for _, format := range []Format{HTML, Markdown} {
		require.Contains(t, paragraph(t, Textf("**%s** `it's` %s", "the order's id", "5' 'a'"), format), "the order’s id")
	}
	require.Equal(t, "`it's` 5' 'a'", paragraph(t, Textf("`it's` %s", "5' 'a'"), Markdown))
}

func TestWrite_NamesAreWholeWhereSomethingIsFrom(t *testing.T) {
	t.Parallel()
	doc, known := shop(), []Source{{By: Known}}
	doc.Sections[2].Blocks = []Block{List{Items: []Paragraph{
		{Text: Textf("Checkout.com: it asks. Then it pays."), From: known}, {Text: Textf("Adyen: it asks"), From: known},
		{Text: Textf("Adyen: it pays"), From: known},
	}}}
	require.Contains(t, string(write(t, doc, Markdown, Single)[0].Content), "\n- Checkout.com; Adyen: a default of oncebox")
}
