// Package relay is the outbox after a message was committed: [store.Outbox] for relays, and [store.Operator] for people.
//
// Start with Lease in bucket.go. A relay then opens a window (window.go), reads its pages (page.go), and empties the
// tables that are published (tidy.go), or old (expiry.go).
//
// A message that can't be published is in parked.go: Park stores it, ReadHoldup returns it when its retry is due, and
// Settle records the outcome. An operator makes it due at once with RetryParked in operator.go. reset.go is for a
// database that was restored or split off, and joint.go for topics in the same database.
package relay

import (
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/wake"
)

// Store is the outbox as relays and operators see it. Its exported methods are public: package postgres embeds it.
type Store struct {
	forRelays
	db     *db.DB
	sql    statements
	sender *wake.Sender
}

// forRelays keeps the field unexported.
type forRelays = rounds.Handle

// statements have the schema put in. Each text is a constant above the method that runs it.
type statements struct {
	bucket                  bucketStatements
	window                  windowStatements
	slot                    [slots]slotStatements
	parked                  parkedStatements
	anyRelay, step, retried string
}

// New returns the outbox of a database.
func New(on *db.DB) Store {
	ready := statements{
		bucket: newBucketStatements(on.In), window: newWindowStatements(on.In), parked: newParkedStatements(on.In), anyRelay: on.In(anyRelay),
		step: on.In(saveSteps), retried: on.In(removeRetried),
	}
	for slot := range ready.slot {
		ready.slot[slot] = newSlotStatements(func(text string) string {
			return on.In(strings.ReplaceAll(text, "outbox_slot", "outbox_slot_"+strconv.Itoa(slot)))
		})
	}
	return Store{db: on, sql: ready, sender: wake.NewSender(on)}
}

// SharesRounds lets relays save a round at once, on the store of which s is a part.
func SharesRounds(whole rounds.Holder, s *Store) {
	s.forRelays = rounds.WithBooks(whole, s.saveRound, rounds.Books{Locate: s.locate, Around: s.around})
}
