package postgres

import (
	"strings"
	"sync/atomic"
)

// gist describes how a statement may affect its transaction, judging by its text.
type gist struct {
	sql string
	// controls is its first word when that is about the transaction or the session.
	controls string
	// saves means that it may make a savepoint.
	saves bool
	// leaves means that it may leave state for the next handler in the transaction: a setting, a
	// temporary table, an advisory lock. A false positive only ends a batch early.
	leaves bool
	// several means that it may be several statements.
	several bool
	// role means that it may change the role.
	role bool
}

// gists caches gists: handlers reuse their statements, and scanning one takes as long as queueing it.
type gists [64]atomic.Pointer[gist]

// longestGist keeps large generated statements out of the cache.
const longestGist = 4 << 10

func (g *gists) of(sql string) *gist {
	if g == nil || sql == "" || len(sql) > longestGist {
		return readGist(sql)
	}
	slot := &g[(len(sql)+int(sql[len(sql)/2])+int(sql[len(sql)-1]))%len(g)]
	if known := slot.Load(); known != nil && known.sql == sql {
		return known
	}
	read := readGist(sql)
	slot.Store(read)
	return read
}

func readGist(sql string) *gist {
	word := firstWord(sql)
	read := &gist{sql: sql, several: strings.Contains(strings.TrimRight(sql, "; \t\r\n"), ";")}
	switch word {
	case "ABORT", "BEGIN", "COMMIT", "DEALLOCATE", "DISCARD", "END", "PREPARE", "RELEASE", "RESET", "ROLLBACK", "SAVEPOINT", "SET", "START":
		read.controls = word
	}
	switch word {
	case "SET", "RESET", "DECLARE", "LISTEN", "LOCK", "PREPARE":
		read.leaves = true
	}
	for at := range len(sql) {
		rest := sql[at:]
		switch sql[at] | 0x20 {
		case 's':
			read.saves = read.saves || begins(rest, "savepoint")
			read.leaves = read.leaves || begins(rest, "set_config")
		case 'a':
			read.leaves = read.leaves || begins(rest, "advisory")
		case 't':
			aWord := at == 0 || !isLetter(sql[at-1]) || sql[at-1] == '_'
			read.leaves = read.leaves || aWord && (begins(rest, "temp ") || begins(rest, "temp.") || begins(rest, "temporary"))
		}
	}
	read.leaves = read.leaves || read.saves
	read.role = changesRole(word, sql, read.several)
	return read
}

// begins reports whether text starts with word, ignoring case.
func begins(text, word string) bool {
	return len(text) >= len(word) && strings.EqualFold(text[:len(word)], word)
}

// firstWord returns the first word of sql in upper case, skipping spaces, comments and empty statements.
func firstWord(sql string) string {
	for {
		sql = strings.TrimLeft(sql, " \t\r\n\f\v;(")
		switch {
		case strings.HasPrefix(sql, "--"):
			_, sql, _ = strings.Cut(sql, "\n")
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
