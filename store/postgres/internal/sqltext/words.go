package sqltext

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// ordinary are the first words of statements that leave nothing by themselves, except locks and savepoints.
var ordinary = []string{
	"select", "insert", "update", "delete", "merge", "with", "values", "table", "call", "copy", "truncate", "notify", "show",
	"lock", "savepoint", "release", "rollback",
}

// What a statement or a function may do.
const (
	ChangesSetting = "changes a setting"
	usesTemporary  = "uses a temporary table"
	isUnknown      = "runs a statement that may leave a setting or a temporary table"
	DefersTrigger  = "has a deferred constraint or trigger"
)

// ReadStatements returns what a handler's statements leave by themselves, or "", and the names in them.
func ReadStatements(sql string) (does string, names []string) {
	words := wordsOf(sql)
	if len(words) < 2 || words[1] == "-" { // the name of a prepared statement
		return isUnknown, nil
	}
	first := true
	for _, word := range words {
		switch {
		case word == ";":
			first = true
		case !first, word == "(":
		case word == "set", word == "reset":
			return ChangesSetting, nil
		case !slices.Contains(ordinary, word):
			return isUnknown, nil
		default:
			first = false
		}
	}
	return readWords(words)
}

// FirstWrite returns the command and the target of the first write in a text, as in "INSERT invoice", or "". That has no
// constant. A SELECT counts as a read, although a function in it may write.
func FirstWrite(sql string) string {
	if FirstWord(sql) == "SELECT" && !strings.Contains(sql, ";") {
		return ""
	}
	words, before := wordsOf(sql), ";"
	for i, word := range words {
		begins, isNested := before == ";", before == "(" || before == ")" || before == "analyze"
		switch before = word; word {
		case "insert", "update", "delete", "merge":
			begins = begins || isNested
		case "truncate", "copy", "call":
		case "do": // its body is a constant
			if begins {
				return "DO"
			}
			continue
		default:
			continue
		}
		if !begins {
			continue
		}
		at := i + 1
		for slices.Contains([]string{"into", "from", "only", "table"}, wordAt(words, at)) {
			at++
		}
		if wordAt(words, at+1) == "." {
			at += 2
		}
		return strings.ToUpper(word) + " " + strings.TrimPrefix(wordAt(words, at), `"`)
	}
	return ""
}

// Locking is what a text does to advisory locks of the session.
type Locking struct {
	Takes, Releases bool
	// All means that it releases them all.
	All bool
	// Unseen means that it takes and releases one, with other statements in between.
	Unseen bool
}

// ReadLocking finds the calls of the functions for such locks, also in the body of a DO.
func ReadLocking(sql string) (does Locking) {
	if !contains(sql, "_advisory_") {
		return does
	}
	words := wordsOf(sql)
	if FirstWord(sql) == "DO" {
		words = wordsOf(strings.NewReplacer("$", " ", "'", " ").Replace(sql))
	}
	last := 0
	for i, word := range words {
		switch strings.TrimSuffix(strings.TrimPrefix(word, `"`), "_shared") {
		case "pg_advisory_lock", "pg_try_advisory_lock":
			does.Takes, last = true, i
		case "pg_advisory_unlock", "pg_advisory_unlock_all":
			does.Releases, does.All = true, does.All || strings.HasSuffix(word, "all")
			does.Unseen = does.Unseen || does.Takes && slices.Contains(words[last:i], ";")
		}
	}
	return does
}

// AtCommit returns a statement for each temporary table that sql creates with ON COMMIT DROP or DELETE ROWS, which does that.
func AtCommit(sql string) (statements []string) {
	words, table := wordsOf(sql), ""
	for i, word := range words {
		switch at := i + 1; {
		case word == "table" && (wordAt(words, i-1) == "temp" || wordAt(words, i-1) == "temporary"):
			if wordAt(words, at) == "if" && wordAt(words, at+1) == "not" {
				at += 3
			}
			if wordAt(words, at+1) == "." {
				at += 2
			}
			table = `pg_temp."` + strings.ReplaceAll(strings.TrimPrefix(wordAt(words, at), `"`), `"`, `""`) + `"`
		case table == "", word != "commit", wordAt(words, i-1) != "on":
		case wordAt(words, at) == "drop":
			statements = append(statements, `DROP TABLE IF EXISTS `+table+` CASCADE`)
		case wordAt(words, at) == "delete":
			statements = append(statements, `DELETE FROM `+table)
		}
	}
	return statements
}

// ReadFunction is ReadStatements for the body of a function in SQL or PL/pgSQL.
func ReadFunction(body string) (does string, names []string) {
	words, before := wordsOf(body), ";"
	for _, word := range words {
		begins := slices.Contains([]string{";", "begin", "then", "else", "loop"}, before)
		switch before = word; {
		case begins && (word == "set" || word == "reset"):
			return ChangesSetting, nil
		case word == "execute", begins && (word == "do" || word == "create"):
			return isUnknown, nil
		}
	}
	return readWords(words)
}

// CatchesLocks reports whether the body of a function may go on after the error lock_not_available. See
// https://www.postgresql.org/docs/current/plpgsql-control-structures.html#PLPGSQL-ERROR-TRAPPING
func CatchesLocks(body string) bool {
	words := wordsOf(body)
	for i, word := range words {
		switch strings.TrimPrefix(word, `"`) {
		case "others", "lock_not_available", "object_not_in_prerequisite_state", "sqlstate":
			if before := wordAt(words, i-1); (before == "when" || before == "or") && (word != "sqlstate" || strings.Contains(body, "55")) {
				return true
			}
		}
	}
	return catchesInText.MatchString(body)
}

// catchesInText finds a handler in a string, which the function may run.
var catchesInText = regexp.MustCompile(`(?i)\bwhen\s+(others|lock_not_available)\b`)

// OnlySets reports whether each statement of a text is a SET or RESET, which calls no function, and leaves lock_timeout alone. SET CONSTRAINTS may call one.
func OnlySets(sql string) bool {
	words, before := wordsOf(sql), ";"
	if len(words) < 2 || words[1] == "-" { // the name of a prepared statement
		return false
	}
	for _, word := range words {
		if before == ";" && word != "set" && word != "reset" || word == "constraints" || word == "all" || strings.HasSuffix(word, "lock_timeout") {
			return false
		}
		before = word
	}
	return true
}

// readWords looks at the rest of the text. A qualified name is returned with its qualifier, as in "shop.invoice".
func readWords(words []string) (does string, names []string) {
	at := func(i int) string { return wordAt(words, i) }
	for i, word := range words {
		word = strings.TrimPrefix(word, `"`)
		switch {
		case word == "set_config", word == "pg_settings":
			does = cmp.Or(does, ChangesSetting)
		case word == "pg_temp", at(i-1) == "into" && slices.Contains([]string{"temp", "temporary", "local", "global"}, word):
			does = cmp.Or(does, usesTemporary)
		case word == "u" && at(i+1) == "&": // a name in Unicode escapes
			does = cmp.Or(does, isUnknown)
		case at(i-1) == ".":
			names = append(names, strings.TrimPrefix(at(i-2), `"`)+"."+word)
		case at(i+1) != ".":
			names = append(names, word)
		}
	}
	return does, names
}

// longestName is the length to which Postgres cuts names.
const longestName = 63

// wordsOf splits SQL into names and single signs, without comments and constants. Names are in lower case, unless they
// were quoted; then they keep their opening quote. See https://www.postgresql.org/docs/current/sql-syntax-lexical.html
func wordsOf(sql string) (words []string) {
	name := func(text string) string { return strings.ToValidUTF8(text[:min(len(text), longestName)], "") }
	for sql != "" {
		switch c := sql[0]; {
		case c <= ' ':
			sql = sql[1:]
		case strings.HasPrefix(sql, "--"):
			sql = afterLine(sql)
		case strings.HasPrefix(sql, "/*"):
			sql = afterComment(sql)
		case c == '\'':
			_, sql = cutQuoted(sql, false)
		case c|0x20 == 'e' && strings.HasPrefix(sql[1:], "'"):
			_, sql = cutQuoted(sql[1:], true)
		case c == '"':
			var quoted string
			quoted, sql = cutQuoted(sql, false)
			words = append(words, `"`+name(strings.ReplaceAll(quoted, `""`, `"`)))
		case c == '$' && dollarQuote(sql) != "":
			_, sql, _ = strings.Cut(sql[len(dollarQuote(sql)):], dollarQuote(sql))
		case isLetter(c) || c >= 0x80:
			rest := strings.TrimLeftFunc(sql, func(r rune) bool { return inName(r) || r == '$' })
			words, sql = append(words, name(strings.Map(lowerASCII, sql[:len(sql)-len(rest)]))), rest
		default:
			words, sql = append(words, sql[:1]), sql[1:]
		}
	}
	return words
}

func inName(r rune) bool { return r >= 0x80 || isLetter(byte(r)) || '0' <= r && r <= '9' }

func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r | 0x20
	}
	return r
}

// cutQuoted returns what is between the quote that begins sql and its end, and what follows.
func cutQuoted(sql string, backslashes bool) (inside, rest string) {
	for at := 1; at < len(sql); at++ {
		switch {
		case backslashes && sql[at] == '\\', sql[at] == sql[0] && strings.HasPrefix(sql[at+1:], sql[:1]):
			at++
		case sql[at] == sql[0]:
			return sql[1:at], sql[at+1:]
		}
	}
	return sql[1:], ""
}

// dollarQuote returns the $tag$ that begins sql, or "" if its dollar sign is that of a parameter.
func dollarQuote(sql string) string {
	rest := strings.TrimLeftFunc(sql[1:], inName)
	if !strings.HasPrefix(rest, "$") || '0' <= sql[1] && sql[1] <= '9' {
		return ""
	}
	return sql[:len(sql)-len(rest)+1]
}
