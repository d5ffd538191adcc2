package postgres

// recordStore keeps the records of leased intents. Its exported methods are public: package postgres embeds it.
type recordStore struct {
	db  *database
	sql recordStatements
}

// newRecordStore returns the records of a database.
func newRecordStore(on *database) recordStore {
	return recordStore{db: on, sql: newRecordStatements(on.in)}
}
