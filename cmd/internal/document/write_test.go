package document_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

func names(files []File) (all []string) {
	for _, one := range files {
		all = append(all, one.Name)
	}
	return all
}

func TestWrite_OneHTMLFileNeedsNothingElse(t *testing.T) {
	t.Parallel()
	files := write(t, shop(), HTML, Single)
	require.Len(t, files, 1)
	page := string(files[0].Content)
	require.Equal(t, 1, strings.Count(page, "<style"))
	require.NotRegexp(t, `(?i)<script|<link|<img|@import|url\(|src=|\son[a-z]+=`, page)
	require.Contains(t, page, `<time datetime="2026-12-18">18 December 2026</time>`)
}

func TestWrite_LinksWithoutWordsGetTheNumberOfWhereTheyLead(t *testing.T) {
	t.Parallel()
	require.Contains(t, string(write(t, shop(), HTML, Single)[0].Content), `See <a href="#times">2.2</a>.`)
	require.Contains(t, string(write(t, shop(), Markdown, Folder)[0].Content), `See [2.2](03-concurrency-and-recovery.md#times).`)
}

func TestWrite_SameDocumentSameBytes(t *testing.T) {
	t.Parallel()
	for _, format := range []Format{HTML, Markdown} {
		require.Equal(t, write(t, shop(), format, Folder), write(t, shop(), format, Folder))
	}
}

func TestWrite_NamesBothEndsOfADeadLink(t *testing.T) {
	t.Parallel()
	for to, wrong := range map[string]string{
		"#nowhere":            `"Files" leads to "#nowhere", and nothing has that anchor`,
		"http://example.com":  `"Files" leads to "http://example.com", which is neither an anchor nor an address with https`,
		"javascript:alert(1)": `"Files" leads to "javascript:alert(1)"`,
	} {
		for _, format := range []Format{HTML, Markdown} {
			doc := shop()
			doc.Sections[2].Blocks = []Block{Paragraph{Text: Text{{Text: "here", To: to}}}}
			_, err := Write(doc, format, Folder)
			require.ErrorContains(t, err, wrong)
		}
	}
}

func TestWrite_AnchorsAreUnique(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"times", "", "A b"} {
		doc := shop()
		doc.Sections[2].ID = id
		_, err := Write(doc, HTML, Single)
		require.ErrorContains(t, err, `"Files" can't have the anchor`)
	}
}

// Each link of a folder leads to a file and an anchor that are there, and to nothing outside.
func TestWrite_LinksOfAFolderStayInIt(t *testing.T) {
	t.Parallel()
	for format, links := range map[Format]string{HTML: `href="([^"#]*)(?:#([^"]*))?"`, Markdown: `\]\(([^)#]*)(?:#([^)]*))?\)`} {
		files := write(t, shop(), format, Folder)
		pages := map[string]string{}
		for _, one := range files {
			pages[one.Name] = string(one.Content)
		}
		found := 0
		for name, page := range pages {
			for _, link := range regexp.MustCompile(links).FindAllStringSubmatch(page, -1) {
				to := name
				if link[1] != "" {
					to = link[1]
				}
				require.Contains(t, pages, to, link[0])
				if link[2] != "" {
					require.Contains(t, pages[to], `id="`+link[2]+`"`, link[0])
				}
				found++
			}
		}
		require.Greater(t, found, 10)
	}
}

func TestWrite_LongDocumentsBecomeAFolder(t *testing.T) {
	t.Parallel()
	many := strings.Repeat("x", 100<<10)
	wide := shop()
	wide.Sections[2].Blocks = []Block{Code{Text: many}}
	for _, one := range []struct {
		doc    Document
		folder bool
	}{
		{shop(), false},
		{filled(100, 100, 100, 100, 100, 100), false},
		{filled(100, 100, 100, 100, 100, 100, 100), true}, // more than six long sections
		{filled(10, 10, 10, 10, 10, 10, 10, 10), false},
		{filled(1600), true},
		{wide, true},
	} {
		require.Equal(t, one.folder, len(write(t, one.doc, Markdown, Auto)) > 1)
	}
}

func TestWrite_PagesHaveTheNamesOfTheirSections(t *testing.T) {
	t.Parallel()
	files := write(t, filled(60, 60, 60, 60, 60), HTML, Folder)
	require.Equal(t, []string{"index.html", "01-page-1.html", "02-page-2.html", "03-page-3.html", "04-page-4.html", "05-page-5.html", "assets/styles.css"}, names(files))
	require.Equal(t, "overview, Actions", files[0].Summary)
	require.Equal(t, "Section 2", files[2].Summary)
}

func TestWrite_AFolderHasFourToEightPages(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		lines []int
		names []string
	}{
		{[]int{60, 60, 5, 60, 60}, []string{"01-page-1", "02-page-2", "04-page-4", "05-page-5"}}, // the small one joins the next
		{[]int{60, 5, 5, 5}, []string{"01-page-1", "02-page-2", "03-page-3", "04-page-4"}},
		{[]int{60, 60, 60, 60, 60, 60, 60, 60, 50}, []string{"01-page-1", "02-page-2", "03-page-3", "04-page-4", "05-page-5", "06-page-6", "07-page-7", "08-page-8"}},
	} {
		var expected []string
		for _, name := range one.names {
			expected = append(expected, name+".md")
		}
		require.Equal(t, append([]string{"README.md"}, expected...), names(write(t, filled(one.lines...), Markdown, Folder)))
	}
}

func TestWrite_APageIsCalledByAllThatIsOnIt(t *testing.T) {
	t.Parallel()
	files := write(t, filled(60, 60, 5, 60, 60), Markdown, Folder)
	require.Contains(t, string(files[3].Content), "\n# Page 3, page 4\n")
}

func TestWrite_EnormousPagesAreDividedBetweenSections(t *testing.T) {
	t.Parallel()
	doc := filled(300, 300, 300, 300)
	for i := range doc.Sections[1:] {
		doc.Sections[i+1].Page = "04-payments"
	}
	require.Equal(t, []string{"README.md", "04-payments.md", "04b-s2.md", "04c-s4.md"}, names(write(t, doc, Markdown, Folder)))
}

func TestWrite_WhatMattersLessGoesWhereThereIsRoom(t *testing.T) {
	t.Parallel()
	items := []Paragraph{{Text: Textf("One.")}, {Text: Textf("Two.")}}
	for _, one := range []struct {
		open []Paragraph
		page string
	}{{items[:1], `(?s)Decided.*</div>.*Open.*Assumed`}, {append(items, items...), `(?s)Decided.*Assumed.*</div>.*Open`}} {
		doc := shop()
		doc.Points = []Points{{Title: "Decided", Items: items}, {Title: "Open", Items: one.open, Beside: true}, {Title: "Assumed", Items: items, Beside: true, Soft: true}}
		require.Regexp(t, one.page, string(write(t, doc, HTML, Single)[0].Content))
	}
}

func TestWrite_NumbersStayWithWhatIsCounted(t *testing.T) {
	t.Parallel()
	require.Equal(t, "for 7&nbsp;days, 5&nbsp;h&nbsp;30&nbsp;min, 30&nbsp;s, 5&nbsp;%, 3&nbsp;× and 2&nbsp;swans, <code>5 s</code>", paragraph(t, Textf("for 7 days, 5 h 30 min, 30 s, 5 %, 3 × and 2 swans, `5 s`"), HTML))
}

func TestWrite_SaysWhereSentencesAreFrom(t *testing.T) {
	t.Parallel()
	doc := shop()
	doc.Sections[2].Blocks = []Block{
		Paragraph{Text: Textf("**It is kept.** For long."), From: append([]Source{{By: Known}}, limits...)},
		Paragraph{Text: Textf("It is kept: everywhere."), From: []Source{{By: Program, File: "shop/protect.go", Line: 4}}},
		Table{Columns: []string{"", "What"}, Rows: []Row{
			{Cells: []Text{Textf("1"), Textf("a default")}, From: []Source{{By: Known}}},
			{Cells: []Text{Textf("2"), Textf("another")}, From: []Source{{By: Known}}},
		}},
	}
	require.Contains(t, string(write(t, doc, HTML, Single)[0].Content), "<dt>It is kept</dt><dd>shop/protect.go:4, 44; oncebox.yaml:9</dd>")
	require.Contains(t, string(write(t, doc, Markdown, Single)[0].Content), "- It is kept: shop/protect.go:4, 44; oncebox.yaml:9\n- a default; another: a default of oncebox, or a provider’s rule\n\n</details>")
}

func TestWrite_SectionsOfAPageFollowOneAnother(t *testing.T) {
	t.Parallel()
	doc := filled(60, 60, 60)
	doc.Sections[3].Page = doc.Sections[1].Page
	_, err := Write(doc, HTML, Folder)
	require.ErrorContains(t, err, `sections of the page "01-page-1" do not follow one another`)
}
