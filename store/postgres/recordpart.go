package postgres

import "github.com/oncebox/oncebox/store/postgres/internal/db"

// recordStore keeps the records of leased intents. Its exported methods are public: package postgres embeds it.
type recordStore struct {
	db  *db.DB
	sql recordStatements
}

// newRecordStore returns the records of a database.
func newRecordStore(on *db.DB) recordStore {
	return recordStore{db: on, sql: newRecordStatements(on.In)}
}
