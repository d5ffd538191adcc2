package postgres

import (
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/admin"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
	"github.com/oncebox/oncebox/store/postgres/internal/sagas"
	"github.com/oncebox/oncebox/store/postgres/internal/sweep"
)

// Statements whose plans tests look at.
const (
	PageSettings = db.PageSettings
	ReadPage     = relay.ReadPage

	RepairPatience = admin.RepairPatience

	WatchSettings  = admin.WatchSettings
	ConsumerStates = admin.ConsumerStates
)

// TakeSagas is the statement for those that are not suspect.
var TakeSagas = sagas.TakeUnsuspected()

// LookAtAllTimers makes each look for due instances see all of them: a clock that is moved by hours
// leaves timers behind that a transaction of seconds does not.
func (l *ledger) LookAtAllTimers() { l.sagaPart = sagas.New(l.db, 0) }

func textsOfSweep(schema string, part store.SweepPart) (begin, deletes string) {
	return sweep.Texts(&newSQLStore(nil, Config{Schema: schema}).sweepPart, part)
}

// LockPart is how a sweeper begins.
func LockPart(schema string) string {
	begin, _ := textsOfSweep(schema, store.SweepClaims)
	return begin
}

// DeleteClaims and DeleteRecords are statements of a sweeper.
func DeleteClaims(schema string) string {
	_, deletes := textsOfSweep(schema, store.SweepClaims)
	return deletes
}

func DeleteRecords(schema string) string {
	_, deletes := textsOfSweep(schema, store.SweepRecords)
	return deletes
}

// ListenTo makes stores of one process of which one commits and the other listens.
func (s *Store) ListenTo(other *Store) { s.bell, s.sagaBell = other.bell, other.sagaBell }

// LookForRelay does at once what follows some seconds after an append.
func (l *ledger) LookForRelay() { l.lookForRelay() }

// ExpectRelayAtOnce removes the delay between an append and the look for a relay.
func (l *ledger) ExpectRelayAtOnce() { l.unrelayed.delay = 0 }

// Ports are the roles of both stores.
type Ports = ports
