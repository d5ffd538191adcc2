package cli

import (
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/migrations"
)

// Here adds this session's --database and --schema to a suggested command.
func (s *Session) Here(command string) string {
	if s.Database != "" {
		command += " --database " + s.Database
	}
	return CommandIn(s.Schema(), command)
}

// CommandIn adds --schema to a suggested command, unless the schema is the default.
func CommandIn(schema, command string) string {
	if schema == migrations.DefaultSchema || schema == "" {
		return command
	}
	return command + " --schema " + Quoted(schema)
}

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
