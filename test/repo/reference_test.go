package repo_test

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

const glossaryPage = "docs/glossary.md"

// termsIn returns the terms that a part of the glossary explains.
func termsIn(text string) []string { return found(`(?m)^\* \*\*(.+?)\*\*: `, text) }

// emphasized returns the terms that a page introduces, as it does by italics.
func emphasized(page string) (terms []string) {
	for _, term := range found(`[ (\[]\*([\w][\w -]*\w)\*[^*]`, " "+prose(page)+" ") {
		terms = append(terms, strings.ToLower(term))
	}
	return terms
}

// uses reports whether a text has the term, also in the plural or the past.
func uses(text, term string) bool {
	text, term = strings.ToLower(text), strings.ToLower(term)
	at := strings.Index(text, term) // which saves the pattern most of its work
	return at >= 0 && regexp.MustCompile(`\b`+regexp.QuoteMeta(term)+`(s|es|d|ed)?\b`).MatchString(text[max(0, at-1):])
}

// usersOf returns the pages of the manual that have the term, but for the glossary.
func usersOf(texts map[string]string, term string) (pages []string) {
	for page, text := range texts {
		if strings.HasPrefix(page, "docs/") && page != glossaryPage && uses(text, term) {
			pages = append(pages, page)
		}
	}
	slices.Sort(pages)
	return pages
}

func TestGlossary_ExplainsEachTermOnceAndNoneThatIsUnused(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	terms := termsIn(texts[glossaryPage])
	require.NotEmpty(t, terms)
	for i, term := range terms {
		require.NotContains(t, terms[:i], term)
		if pages := usersOf(texts, term); len(pages) < 2 {
			t.Errorf("only %q have the term %q, so explain it there", pages, term)
		}
	}
}

// introducers returns the pages of the manual that introduce each term.
func introducers(texts map[string]string) map[string][]string {
	pages := make(map[string][]string)
	for page, text := range texts {
		if strings.HasPrefix(page, "docs/") && page != glossaryPage {
			for _, term := range emphasized(text) {
				pages[term] = append(pages[term], page)
			}
		}
	}
	return pages
}

func TestGlossary_LacksOnlyTermsToWhoseExplanationEachPageLinks(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	// An entry may explain a second form in italics.
	known := strings.ToLower("," + strings.Join(slices.Concat(termsIn(texts[glossaryPage]), emphasized(texts[glossaryPage])), ",") + ",")
	for term, homes := range introducers(texts) {
		if strings.Contains(known, ","+term+",") || strings.Contains(known, ","+strings.TrimSuffix(term, "s")+",") {
			continue
		}
		for _, page := range usersOf(texts, term) {
			leadsThere := func(home string) bool { return home == page || strings.Contains(texts[page], path.Base(home)) }
			if !slices.ContainsFunc(homes, leadsThere) {
				t.Errorf("%s has the term %q, which the glossary lacks, and no link to %q", page, term, homes)
			}
		}
	}
}

func TestReference_HasEachVariable(t *testing.T) {
	t.Parallel()
	read := make(map[string]bool)
	for file, text := range textsOf(t, ".go") {
		ofOurTests := isTest(file) || slices.ContainsFunc([]string{"examples", "tools", "internal/testing", "internal/failpoint"},
			func(folder string) bool { return within(file, folder) })
		for _, name := range found(`"(ONCEBOX_[A-Z_]+)"`, text) {
			if !ofOurTests {
				read[name] = true
			}
		}
	}
	var listed []string
	for _, cell := range found("(?m)^\\| (`[^|]+) \\|", textsOf(t, ".md")["docs/variables.md"]) {
		listed = append(listed, found("`(\\w+)`", cell)...)
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(read)), listed)
}

func TestReference_HasEachClassOfLetters(t *testing.T) {
	t.Parallel()
	classes := found(`\tClass\w+ +Class = "(\w+)"`, textsOf(t, ".go")["dedup/class.go"])
	classes = slices.DeleteFunc(classes, func(class string) bool { return !dedup.Class(class).Final() })
	require.NotEmpty(t, classes)
	require.ElementsMatch(t, classes, found("(?m)^\\| `(\\w+)` \\|", textsOf(t, ".md")["docs/letters.md"]))
}

func TestReference_TheRunbookHasEachForecast(t *testing.T) {
	t.Parallel()
	_, table, _ := strings.Cut(textsOf(t, ".md")["docs/operations.md"], "\n| forecast | what to do |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []store.Prospect
	for _, cell := range found(`(?m)^\| ([^|]+) \|`, table) {
		for _, name := range found("`(\\w+)`", cell) {
			listed = append(listed, store.Prospect(name))
		}
	}
	require.ElementsMatch(t, store.Prospects(), listed)
}

func TestReference_EachPackageSaysFirstWhomItIsFor(t *testing.T) {
	t.Parallel()
	for folder, pkg := range publicPackages(t) {
		require.Regexp(t, `^(Package `+pkg.Name+`|Command oncebox) is for `, pkg.Doc, folder)
	}
}
