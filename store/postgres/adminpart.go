package postgres

import (
	"context"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// adminStore is what operators see and repair. Its exported methods are public: package postgres embeds it.
type adminStore struct {
	db      *db.DB
	sql     adminStatements
	records *records.Store
	outbox  redriveOutbox
}

// adminStatements have the schema put in. Each text is a constant above the method that runs it.
type adminStatements struct {
	watch       watchStatements
	repair      repairStatements
	listLetters string
}

// redriveOutbox is how a redrive sends a message.
type redriveOutbox struct {
	// append stores a message in the transaction of on.
	append func(ctx context.Context, on db.Session, message store.Message) error
	// wake is called after its COMMIT.
	wake func()
}

// newAdminStore returns the administration of a database.
func newAdminStore(on *db.DB, leased *records.Store, outbox redriveOutbox) adminStore {
	ready := adminStatements{watch: newWatchStatements(on.In), repair: newRepairStatements(on.In), listLetters: on.In(listLetters)}
	return adminStore{db: on, sql: ready, records: leased, outbox: outbox}
}
