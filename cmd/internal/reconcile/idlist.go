package reconcile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/oncebox/oncebox/internal/repair/compare"
)

// idList is a list of payments and refunds that an operator has written.
type idList struct {
	ids map[string]bool
	// unmatched are the IDs that no row of the export has, each with its line.
	unmatched []string
}

var (
	comment = regexp.MustCompile(`^"?(#|//|--|;)`)
	// possibleID has no mark at either end, such as that of "todo:", "/*" or "psp-9?".
	possibleID = regexp.MustCompile(`^[\pL\pN](\S*[\pL\pN=/_-])?$`)
	proseWord  = regexp.MustCompile(`^\pL*\p{Ll}\pL*$`)
)

// parseIDs reads a list. An ID may be any text, so the export decides what is one. The error names the first doubtful line.
//
// Invariant: an ID counts only if its line has nothing but IDs. A word beside an ID may say that the payment is not explained.
func parseIDs(text string, export *compare.Export) (idList, error) {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\uFEFF", "", "\x1a", "").Replace(text), "\n")
	candidates := make(map[string]bool)
	for _, line := range lines {
		candidates[strings.TrimSpace(line)] = true
		for _, cell := range cellsOf(line) {
			for _, candidate := range append(strings.Fields(cell), cell) {
				candidates[candidate] = true
			}
		}
	}
	list, inExport := idList{ids: make(map[string]bool)}, export.ObjectsAmong(candidates)
	for i, line := range lines {
		ids := wordsOf(strings.TrimSpace(line), inExport)
		if !areIDs(ids, inExport) {
			return idList{}, fmt.Errorf("line %d is not plainly a list of IDs: put one ID on each line, and a comment on a line of its own, after #", i+1)
		}
		for _, id := range ids {
			if !inExport[id] && !list.ids[id] {
				list.unmatched = append(list.unmatched, fmt.Sprintf("%.64s (line %d)", id, i+1))
			}
			list.ids[id] = true
		}
	}
	return list, nil
}

// cellsOf splits a line as a spreadsheet saves it.
func cellsOf(line string) []string {
	cells := strings.FieldsFunc(line, func(r rune) bool { return r == ',' || r == ';' || unicode.IsControl(r) })
	for i, cell := range cells {
		cells[i] = strings.TrimSpace(cell)
		if len(cells[i]) > 1 && strings.HasPrefix(cells[i], `"`) && strings.HasSuffix(cells[i], `"`) {
			cells[i] = cells[i][1 : len(cells[i])-1]
		}
	}
	return cells
}

// wordsOf splits a line, but no ID of the export. A comment has no words.
func wordsOf(line string, inExport map[string]bool) (words []string) {
	switch {
	case inExport[line]:
		return []string{line}
	case comment.MatchString(line), line == "?": // the command prints "?" for a row without an ID
		return nil
	}
	for _, cell := range cellsOf(line) {
		if inExport[cell] {
			words = append(words, cell)
		} else {
			words = append(words, strings.Fields(cell)...)
		}
	}
	return words
}

// areIDs reports whether all words of a line are IDs. One file serves several exports, so this export may lack some. Beside an ID
// that the export has, such a word must have the same form.
func areIDs(words []string, inExport map[string]bool) bool {
	matched := slices.IndexFunc(words, func(word string) bool { return inExport[word] })
	for _, word := range words {
		switch {
		case inExport[word]:
		case !possibleID.MatchString(word), len(words) > 1 && proseWord.MatchString(word), matched >= 0 && !resembles(word, words[matched]):
			return false
		}
	}
	return true
}

// resembles reports whether a word has a digit, the punctuation of an ID, and about its length.
func resembles(word, id string) bool {
	punctuation := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
	}
	const slack = 2 // serial numbers grow
	return strings.ContainsFunc(word, unicode.IsDigit) && slices.Equal(punctuation(word), punctuation(id)) && max(len(word)-len(id), len(id)-len(word)) <= slack
}
