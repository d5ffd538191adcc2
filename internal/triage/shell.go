package triage

import (
	"regexp"
	"strings"
)

// CommandOf is the line for a shell that runs oncebox with these arguments.
func CommandOf(arguments ...string) string {
	words := []string{"oncebox"}
	for _, one := range arguments {
		words = append(words, Quoted(one))
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w.:/-]+$`)

// Quoted quotes a word for the shell, if necessary.
func Quoted(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
