package repo_test

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const index = "docs/README.md"

// section returns the text below a heading of the second level.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	_, text, has := strings.Cut(page, "\n## "+heading+"\n")
	require.True(t, has, heading)
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// linked returns the pages to which a text of the index links, each once.
func linked(text string) (pages []string) {
	for _, link := range found(`\]\(([\w./-]+\.md)`, text) {
		pages = append(pages, path.Join(path.Dir(index), link))
	}
	slices.Sort(pages)
	return slices.Compact(pages)
}

// startOf returns the pages of Start, with the README.
func startOf(t *testing.T, texts map[string]string) []string {
	t.Helper()
	pages := linked(section(t, texts[index], "Start"))
	require.Contains(t, pages, "README.md")
	return pages
}

// prose returns a page without its code and the addresses of its links, in one line.
func prose(page string) string {
	return normalize(regexp.MustCompile("(?s)```.*?```|`[^`]*`|\\]\\([^)]*\\)").ReplaceAllString(page, " "))
}

// So each page is two clicks from the README.
func TestIndex_HasEachPageUnderOneReader(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	require.Contains(t, texts["README.md"], "]("+index+")")
	readers := []string{"Start", "Guides", "Operate", "Reference"}
	require.Equal(t, readers, found(`(?m)^## (.+)`, texts[index]))
	under := make(map[string][]string)
	for _, reader := range readers {
		for _, page := range linked(section(t, texts[index], reader)) {
			under[page] = append(under[page], reader)
		}
	}
	for page := range texts {
		if strings.HasPrefix(page, "docs/") && page != index && len(under[page]) != 1 {
			t.Errorf("%s lists %s under %q, and not under one heading", index, page, under[page])
		}
	}
}

func TestStart_HasAtMost5000WordsWithItsCode(t *testing.T) {
	t.Parallel()
	texts, words := textsOf(t, ".md"), 0
	for _, page := range startOf(t, texts) {
		words += len(strings.Fields(texts[page]))
	}
	t.Log("words of Start:", words)
	require.LessOrEqual(t, words, 5000)
}

// everyday are terms that Start has only in their everyday sense: a Kafka record, the API reference, to store.
var everyday = []string{"record", "reference", "store"}

func TestStart_ExplainsTwelveTermsAndUsesNoOthers(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	glossary := texts[glossaryPage]
	own, all := termsIn(section(t, glossary, "Terms of Start")), slices.AppendSeq(termsIn(glossary), maps.Keys(introducers(texts)))
	require.Len(t, own, 12)
	explained := make(map[string]bool)
	for _, page := range startOf(t, texts) {
		for _, term := range emphasized(texts[page]) {
			explained[term] = true
		}
		text := prose(texts[page])
		for _, term := range all {
			if !slices.Contains(slices.Concat(own, everyday), strings.TrimSuffix(term, "s")) && uses(text, term) {
				t.Errorf("%s has the term %q, which Start does not explain", page, term)
			}
		}
	}
	require.ElementsMatch(t, own, slices.Collect(maps.Keys(explained)))
}

func TestChecklist_EachLineNamesRulesOfTheDoctorOrSaysThatNoneCan(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	rules := found("(?m)^\\* `([a-z-]+)` \\(", texts["docs/doctor.md"]) // package doctor holds that page to its rules
	lines := regexp.MustCompile(`(?m)^\d+\. .*(?:\n .*)*`).FindAllString(texts["docs/checklist.md"], -1)
	require.NotEmpty(t, lines)
	for _, line := range lines {
		_, checked, has := strings.Cut(line, "Doctor: ")
		require.True(t, has, line)
		checked, _, _ = strings.Cut(checked, "\n")
		named := found("`([^`]+)`", checked)
		require.Subset(t, rules, named, line)
		require.True(t, len(named) > 0 || strings.HasPrefix(checked, "none can"), line)
	}
}

func TestREADME_HasTheFiguresThatWereMeasuredForItsHandler(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	_, measured, _ := strings.Cut(section(t, texts["docs/performance.md"], "A service"), "### With an event\n")
	figures := found(`(?m)(\| [\d,]+ \| [\d.]+ \|)$`, section(t, texts["README.md"], "Speed"))
	require.NotEmpty(t, figures)
	for _, figure := range figures {
		require.Contains(t, measured, figure)
	}
}
