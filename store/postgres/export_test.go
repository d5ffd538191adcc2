package postgres

import (
	"strings"

	"github.com/oncebox/oncebox/store"
)

// Statements whose plans tests look at.
const (
	PageSettings = pageSettings
	ReadPage     = readPage

	RepairPatience = repairPatience

	WatchSettings  = watchSettings
	ConsumerStates = consumerStates
)

// TakeSagas is the statement for those that are not suspect.
var TakeSagas = strings.ReplaceAll(takeSagas, "$suspect", unsuspected)

// LookAtAllTimers makes each look for due instances see all of them: a clock that is moved by hours
// leaves timers behind that a transaction of seconds does not.
func (l *ledger) LookAtAllTimers() { l.floors.every = 0 }

// LockPart is how a sweeper begins.
func LockPart(schema string) string { return newStatements(schema).sweep.lockPart }

// DeleteClaims and DeleteRecords are statements of a sweeper.
func DeleteClaims(schema string) string {
	return newStatements(schema).sweep.parts[store.SweepClaims][0].delete
}

func DeleteRecords(schema string) string {
	return newStatements(schema).sweep.parts[store.SweepRecords][0].delete
}

// ListenTo makes stores of one process of which one commits and the other listens.
func (s *Store) ListenTo(other *Store) { s.bell, s.sagaBell = other.bell, other.sagaBell }

// LookForRelay does at once what follows some seconds after an append.
func (l *ledger) LookForRelay() { l.lookForRelay() }

// ExpectRelayAtOnce removes the delay between an append and the look for a relay.
func (l *ledger) ExpectRelayAtOnce() { l.unrelayed.delay = 0 }
