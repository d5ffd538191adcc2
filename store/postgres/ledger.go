package postgres

import (
	"context"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/store/postgres/internal/admin"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
	"github.com/oncebox/oncebox/store/postgres/internal/sagas"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
	"github.com/oncebox/oncebox/store/postgres/internal/sweep"
)

// The parts are embedded under these names, so that their methods are promoted and their fields are not exported.
//
// Invariant: an exported method of a part is a method of [Store] and [SQLStore], for ever. Whatever else this package
// needs of a part is a function.
type (
	relayPart  = relay.Store
	recordPart = records.Store
	sagaPart   = sagas.Store
	sweepPart  = sweep.Store
	adminPart  = admin.Store
)

// ledger is what [Store] and [SQLStore] share: everything but the unit of work.
type ledger struct {
	relayPart
	recordPart
	sagaPart
	sweepPart
	adminPart

	db  *db.DB
	sql statements
	// carried returns the transaction of the unit of work that ctx is in; nil outside.
	carried func(ctx context.Context) carried

	gists     *sqltext.Gists
	lookups   *[1 + db.RingDays]lookup // by table: beside the ring, then its days
	bell      *bell.Bell               // of the outbox
	sagaBell  *bell.Bell
	unrelayed *unrelayed
	roles     *roles
	setbacks  *setbacks
	vetting   vetting

	nothingDistributed bool
}

// open fills the ledger in place, since the database and the parts call back.
func (l *ledger) open(config Config, from db.Source, carried func(context.Context) carried, offer namespace.Offer) {
	l.db = db.New(from, config.Schema, config.MaxMessageBytes, offer, l.vet)
	l.sql, l.carried, l.nothingDistributed = newStatements(l.db.In), carried, config.NothingDistributed
	l.gists, l.lookups, l.roles, l.setbacks = new(sqltext.Gists), newLookups(), new(roles), new(setbacks)
	l.bell, l.sagaBell, l.unrelayed = bell.New(), bell.New(), newUnrelayed(config.Logger)

	l.relayPart = relay.New(l.db)
	l.recordPart = records.New(l.db)
	l.sagaPart = sagas.New(l.db, sagas.ScanEvery)
	l.sweepPart = sweep.New(l.db)
	l.adminPart = admin.New(l.db, &l.recordPart, admin.Outbox{Append: l.appendOn, Wake: l.Wake})
}
