package postgres

// sweepStore deletes what has expired. Its exported methods are public: package postgres embeds it.
type sweepStore struct {
	db  *database
	sql sweepStatements
}

// newSweepStore returns the sweeping of a database.
func newSweepStore(on *database) sweepStore {
	return sweepStore{db: on, sql: newSweepStatements(on.in)}
}
