package answers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Mistake is an invalid entry in the file.
type Mistake struct {
	File string
	// Line and Column count from 1.
	Line, Column int
	// Text says what is wrong, and what to write instead.
	Text string
}

// Error returns the position, followed by Text.
func (m Mistake) Error() string {
	return fmt.Sprintf("%s, line %d, column %d: %s", m.File, m.Line, m.Column, m.Text)
}

// Mistakes lists the mistakes of a file, in file order.
type Mistakes []Mistake

// most limits the mistakes that are reported at a time.
const most = 50

// Error has a line for each mistake.
func (m Mistakes) Error() string {
	var lines []string
	for _, one := range m {
		lines = append(lines, one.Error())
	}
	if len(m) >= most {
		lines = append(lines, "The rest of the file was not read.")
	}
	return strings.Join(lines, "\n")
}

func (r *reader) wrong(at *yaml.Node, format string, args ...any) {
	r.mistakes = append(r.mistakes, Mistake{r.file, at.Line, max(at.Column-r.tabbed[at.Line], 1), fmt.Sprintf(format, args...)})
}

// sorted are the mistakes in the order of the file, each once: what an alias repeats is wrong in one place.
func (m Mistakes) sorted() Mistakes {
	slices.SortStableFunc(m, func(a, b Mistake) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return slices.Compact(m)
}

// quoted are words as they are to be written: "`a`, `b` or `c`".
func quoted(words []string) string {
	all := make([]string, len(words))
	for i, word := range words {
		all[i] = "`" + word + "`"
	}
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " or " + all[len(all)-1]
}

// short truncates user text to one short line.
func short(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if letters := []rune(text); len(letters) > 40 {
		return string(letters[:40]) + "…"
	}
	return text
}
