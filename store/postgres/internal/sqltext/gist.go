// Package sqltext reads SQL that others have written, and says what it may do to a transaction. It needs no database.
//
// Start with [Gist] in gist.go, a quick look at each statement of a handler. words.go is the closer look that a batch
// takes: it splits statements and the bodies of functions into words, and finds the names in them. ending.go uses
// those words to find the statements that end a transaction.
package sqltext

import (
	"strings"
	"sync/atomic"
)

// Gist describes how a statement may affect its transaction, judging by its text.
type Gist struct {
	sql string
	// Controls is its first word when that is about the transaction or the session.
	Controls string
	// Ends is the command of the first statement that would end the transaction, such as "COMMIT", or empty.
	Ends string
	// Saves means that it may make a savepoint.
	Saves bool
	// Leaves means that it may leave state for the next handler in the transaction: a setting, a
	// temporary table, an advisory lock. A false positive only ends a batch early.
	Leaves bool
	// Several means that it may be several statements.
	Several bool
	// Role means that it may change the role, or the session user.
	Role bool
	// ReadOnly means that it may make the transaction read-only.
	ReadOnly bool
}

// Gists caches gists: handlers reuse their statements, and scanning one takes as long as queueing it.
type Gists [64]atomic.Pointer[Gist]

// LongestGist keeps large generated statements out of the cache.
const LongestGist = 4 << 10

// Of returns the gist of a statement. A nil cache reads it each time.
func (g *Gists) Of(sql string) *Gist {
	if g == nil || sql == "" || len(sql) > LongestGist {
		return ReadGist(sql)
	}
	slot := &g[(len(sql)+int(sql[len(sql)/2])+int(sql[len(sql)-1]))%len(g)]
	if known := slot.Load(); known != nil && known.sql == sql {
		return known
	}
	read := ReadGist(sql)
	slot.Store(read)
	return read
}

// ReadGist scans a statement.
func ReadGist(sql string) *Gist {
	word := FirstWord(sql)
	read := &Gist{sql: sql, Several: strings.Contains(strings.TrimRight(sql, "; \t\r\n"), ";")}
	switch word {
	case "ABORT", "BEGIN", "COMMIT", "DEALLOCATE", "DISCARD", "END", "PREPARE", "RELEASE", "RESET", "ROLLBACK", "SAVEPOINT", "SET", "START":
		read.Controls = word
	}
	switch word {
	case "SET", "RESET", "DECLARE", "LISTEN", "LOCK", "PREPARE":
		read.Leaves = true
	}
	for at := range len(sql) {
		rest := sql[at:]
		switch sql[at] | 0x20 {
		case 's':
			read.Saves = read.Saves || begins(rest, "savepoint")
			read.Leaves = read.Leaves || begins(rest, "set_config")
		case 'a':
			read.Leaves = read.Leaves || begins(rest, "advisory")
		case 't':
			aWord := at == 0 || !isLetter(sql[at-1]) || sql[at-1] == '_'
			read.Leaves = read.Leaves || aWord && (begins(rest, "temp ") || begins(rest, "temp.") || begins(rest, "temporary"))
		}
	}
	read.Ends = ending(word, sql, read.Several)
	read.ReadOnly = endsWriting(word, sql, read.Several)
	read.Leaves = read.Leaves || read.Saves || read.ReadOnly
	read.Role = changesRole(word, sql, read.Several)
	return read
}

// begins reports whether text starts with word, ignoring case.
func begins(text, word string) bool {
	return len(text) >= len(word) && strings.EqualFold(text[:len(word)], word)
}

// FirstWord returns the first word of sql in upper case, skipping spaces, comments and empty statements.
func FirstWord(sql string) string {
	for {
		sql = strings.TrimLeft(sql, " \t\r\n\f\v;(")
		switch {
		case strings.HasPrefix(sql, "--"):
			sql = afterLine(sql)
		case strings.HasPrefix(sql, "/*"):
			sql = afterComment(sql)
		default:
			end := 0
			for end < len(sql) && isLetter(sql[end]) {
				end++
			}
			return strings.ToUpper(sql[:end])
		}
	}
}

// afterLine is what follows a comment that ends with its line.
func afterLine(sql string) string {
	if end := strings.IndexAny(sql, "\r\n"); end >= 0 {
		return sql[end:]
	}
	return ""
}

// afterComment is what follows a comment, which may have others in it.
func afterComment(sql string) string {
	depth := 0
	for at := 0; at+1 < len(sql); at++ {
		switch sql[at : at+2] {
		case "/*":
			depth++
			at++
		case "*/":
			depth--
			at++
		}
		if depth == 0 {
			return sql[at+1:]
		}
	}
	return ""
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' }

// changesRole reports whether a statement may change the role.
func changesRole(word, sql string, several bool) bool {
	switch word {
	case "SET", "RESET", "DO":
	default:
		if !several && !contains(sql, "set_config") {
			return false
		}
	}
	return contains(sql, "role") || contains(sql, "authorization")
}

// endsWriting reports whether a statement may make the transaction read-only.
func endsWriting(word, sql string, several bool) bool {
	sets := word == "SET" || word == "DO" || several || contains(sql, "set_config")
	return sets && (contains(sql, "read only") || contains(sql, "read_only"))
}

// contains reports whether text contains word, ignoring case.
func contains(text, word string) bool {
	for at := 0; at+len(word) <= len(text); at++ {
		if strings.EqualFold(text[at:at+len(word)], word) {
			return true
		}
	}
	return false
}
