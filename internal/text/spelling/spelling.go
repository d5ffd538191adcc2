// Package spelling measures how alike two names are, for hints at a misspelling.
package spelling

import (
	"strings"
	"unicode"
)

// Letters returns the letters and digits of a name, in lower case.
func Letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// Distance returns the Levenshtein distance between a and b, in runes.
func Distance(a, b string) int {
	to := []rune(b)
	row := make([]int, len(to)+1)
	for j := range row {
		row[j] = j
	}
	for _, one := range a {
		replaced := row[0]
		row[0]++
		for j, other := range to {
			if one != other {
				replaced++
			}
			replaced, row[j+1] = row[j+1], min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(to)]
}
