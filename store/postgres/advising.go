package postgres

import (
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/store"
)

var (
	_ store.Advising = (*Store)(nil)
	_ store.Advising = (*SQLStore)(nil)
)

// AllInUse returns the pool's size if all its connections are in use, and otherwise 0; see [store.Advising].
func (s *Store) AllInUse() int {
	if now := s.pool.Stat(); now.AcquiredConns() >= now.MaxConns() {
		return int(now.MaxConns())
	}
	return 0
}

// AllInUse returns the connection limit of db if it is reached, and otherwise 0; see [store.Advising].
func (s *SQLStore) AllInUse() int {
	if now := s.pool.Stats(); now.InUse >= now.MaxOpenConnections {
		return now.MaxOpenConnections // 0 is no limit
	}
	return 0
}

// Command returns a oncebox command line, with --schema if needed; see [store.Advising].
func (l *ledger) Command(arguments ...string) string { return commandFor(l.db.schema, arguments...) }

func commandFor(schema string, arguments ...string) string {
	words := append([]string{"oncebox"}, arguments...)
	if schema != defaultSchema {
		words = append(words, "--schema", schema)
	}
	for i, word := range words {
		words[i] = quoted(word)
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w.,:/-]+$`)

// quoted quotes word for a shell, if necessary.
func quoted(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
