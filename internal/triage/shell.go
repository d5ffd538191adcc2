package triage

import (
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/internal/roles"
)

// CommandOf is the line for a shell that runs oncebox with these arguments.
func CommandOf(arguments ...string) string {
	words := []string{"oncebox"}
	for _, one := range arguments {
		words = append(words, Quoted(one))
	}
	return strings.Join(words, " ")
}

// CommandOn is [CommandOf] for a store, which may add its schema or database.
func CommandOn(st *roles.Store, arguments ...string) string {
	if st.Advising == nil {
		return CommandOf(arguments...)
	}
	return st.Advising.Command(arguments...)
}

// PrintKey is the start of a line that gives a key to a command. As the format itself, a key would lose its % and \.
const PrintKey = "printf %s 'KEY'"

var plainWord = regexp.MustCompile(`^[\w.:/-]+$`)

// Quoted quotes a word for the shell, if necessary.
func Quoted(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
