package sqltext

import (
	"slices"
	"strings"
)

// ending returns the command in sql that would end the transaction, or "". word is the first word of sql.
func ending(word, sql string, several bool) string {
	if !several && !slices.Contains([]string{"ABORT", "COMMIT", "END", "PREPARE", "ROLLBACK"}, word) {
		return ""
	}
	inBody := false // of BEGIN ATOMIC, whose statements end in semicolons too
	for rest := wordsOf(sql); len(rest) > 0; {
		statement := rest
		if end := slices.Index(rest, ";"); end >= 0 {
			statement, rest = rest[:end], rest[end+1:]
		} else {
			rest = nil
		}
		if inBody {
			inBody = wordAt(statement, 0) != "end"
			continue
		}
		if command := endingCommand(statement); command != "" {
			return command
		}
		inBody = opensBody(statement)
	}
	return ""
}

// endingCommand returns the command of one statement if it ends the transaction, or "". It lets the names of prepared
// statements pass, such as "commit-order".
func endingCommand(statement []string) string {
	switch first, next := wordAt(statement, 0), wordAt(statement, 1); first {
	case "abort", "commit", "end", "rollback":
		if next == "work" || next == "transaction" {
			next = wordAt(statement, 2)
		}
		if next == "" || next == "and" {
			return strings.ToUpper(first)
		}
	case "prepare": // "transaction" may also be the name of what it prepares
		if then := wordAt(statement, 2); next == "transaction" && then != "as" && then != "(" {
			return "PREPARE TRANSACTION"
		}
	}
	return ""
}

// opensBody reports whether a statement creates a routine whose BEGIN ATOMIC is still open at the first semicolon.
func opensBody(statement []string) bool {
	kind := wordAt(statement, 1)
	if kind == "or" { // OR REPLACE
		kind = wordAt(statement, 3)
	}
	if wordAt(statement, 0) != "create" || kind != "function" && kind != "procedure" {
		return false
	}
	depth := 0
	for at, word := range statement {
		switch {
		case word == "(":
			depth++
		case word == ")":
			depth--
		case depth == 0 && word == "begin" && wordAt(statement, at+1) == "atomic":
			return wordAt(statement, at+2) != "end"
		}
	}
	return false
}

// wordAt returns a word by its index, or "" if there is none.
func wordAt(words []string, at int) string {
	if at < 0 || at >= len(words) {
		return ""
	}
	return words[at]
}
