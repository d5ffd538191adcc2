package postgres

import (
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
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
func (l *ledger) Command(arguments ...string) string { return db.Command(l.db.Schema, arguments...) }
