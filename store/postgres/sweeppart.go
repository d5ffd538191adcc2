package postgres

import "github.com/oncebox/oncebox/store/postgres/internal/db"

// sweepStore deletes what has expired. Its exported methods are public: package postgres embeds it.
type sweepStore struct {
	db  *db.DB
	sql sweepStatements
}

// newSweepStore returns the sweeping of a database.
func newSweepStore(on *db.DB) sweepStore {
	return sweepStore{db: on, sql: newSweepStatements(on.In)}
}
