package relay

import (
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// There is a statement for each index, so that a generic plan uses it too.
//
// Invariant: moveDue deletes the same rows, so only one of the two gets each. It skips those that are held here.
const (
	cancelByID = `
DELETE FROM oncebox.outbox_delayed
WHERE message_id IN ($3, $4) AND topic = $1 AND ($2::text = '' OR ordering_key = $2)
RETURNING 1`
	cancelByKey = `
DELETE FROM oncebox.outbox_delayed
WHERE ordering_key = $2 AND topic = $1
RETURNING 1`
)

// CancelCall returns the statement that removes delayed messages, and counts them in canceled.
func CancelCall(s *Store, which store.Delayed, canceled *int) db.Call {
	count := func(func(...any) error) error { *canceled++; return nil }
	if which.ID == "" {
		return db.Call{SQL: s.db.In(cancelByKey), Args: []any{which.Topic, which.Key}, Each: count, Searches: true}
	}
	copied := dedup.CopyMessageID(which.ID, which.Topic)
	return db.Call{SQL: s.db.In(cancelByID), Args: []any{which.Topic, which.Key, which.ID, copied}, Each: count, Searches: true}
}
