package main

import (
	"context"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// The values of --store.
const (
	storePostgres = "postgres"
	storeMongoDB  = "mongodb"
	storeSharded  = "mongodb-sharded"
)

// addressVariables name the environment variable with the address of each store.
var addressVariables = map[string]string{
	storePostgres: "ONCEBOX_POSTGRES_DSN", storeMongoDB: "ONCEBOX_MONGODB_URL", storeSharded: "ONCEBOX_MONGODB_SHARDED_URL",
}

// database holds the books of one column, and oncebox's data beside them: a schema of Postgres, or a database of MongoDB.
type database interface {
	// prepare makes it, and drop removes it. Only close may follow drop.
	prepare(ctx context.Context) error
	drop(ctx context.Context) error
	close()

	// serve and relay are the functions of these names, on this database.
	serve(ctx context.Context, told assignment, b biller) error
	relay(ctx context.Context, told assignment) error
	store() onceStore

	// unclaimed lends a ledger to a handler without oncebox. claimed returns that of a handler behind oncebox's middleware.
	unclaimed(ctx context.Context, write func(ledger) error) error
	claimed(ctx context.Context) (ledger, error)
	// firstTry reports whether it is asked about an order for the first time. No rollback undoes it.
	firstTry(ctx context.Context, number int) (bool, error)

	invoices(ctx context.Context) ([]InvoiceIssued, error)
	// balances returns the cents on each account.
	balances(ctx context.Context) (map[int]int64, error)
	facts(ctx context.Context) (doctor.Facts, error)
}

// ledger is what a handler writes to.
type ledger interface {
	// credit adds to an account's balance, and returns the number of its next invoice.
	credit(ctx context.Context, account int, cents int64) (number int64, err error)
	addInvoice(ctx context.Context, invoice InvoiceIssued) error
	// rollsBack reports whether a failure undoes the writes.
	rollsBack() bool
}

// onceStore is what the demo asks of oncebox's store.
type onceStore interface {
	oncebox.Store
	store.DeferralReader
	doctor.Store
}

// openDatabase returns the database of a name, which need not exist yet. conns sizes a pool of Postgres; 0 is its default.
func openDatabase(ctx context.Context, at brokers.Addresses, s settings, name string, conns int32) (database, error) {
	if s.onMongoDB() {
		return openMongoDB(s.Store, name)
	}
	db, err := openPostgres(ctx, at.Postgres, name, conns)
	if err != nil {
		return nil, err
	}
	return db, nil
}
