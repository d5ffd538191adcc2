package postgres

import (
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// relayStore is the outbox as relays and operators see it. Its exported methods are public: package postgres embeds it.
type relayStore struct {
	db  *db.DB
	sql relayStatements
}

// relayStatements have the schema put in. Each text is a constant above the method that runs it.
type relayStatements struct {
	bucket   bucketStatements
	window   windowStatements
	slot     [slots]slotStatements
	parked   parkedStatements
	anyRelay string
}

// newRelayStore returns the outbox of a database.
func newRelayStore(on *db.DB) relayStore {
	ready := relayStatements{
		bucket: newBucketStatements(on.In), window: newWindowStatements(on.In), parked: newParkedStatements(on.In), anyRelay: on.In(anyRelay),
	}
	for slot := range ready.slot {
		ready.slot[slot] = newSlotStatements(func(text string) string {
			return on.In(strings.ReplaceAll(text, "outbox_slot", "outbox_slot_"+strconv.Itoa(slot)))
		})
	}
	return relayStore{db: on, sql: ready}
}
