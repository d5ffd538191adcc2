package relay

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// countParkedUntil omits messages behind a dead one, since it is the dead message that needs attention.
const countParkedUntil = `
SELECT count(*), min(parked_at)
FROM oncebox.outbox_parked AS waiting
WHERE dead_at IS NULL AND parked_at <= $1
  AND NOT EXISTS (
    SELECT FROM oncebox.outbox_parked AS dead
    WHERE dead.bucket = waiting.bucket AND dead.ordering_key = waiting.ordering_key AND dead.id < waiting.id
      AND dead.dead_at IS NOT NULL AND NOT dead.released
  )`

// CountParkedUntil counts the messages that have been parked for a while; see [store.ParkedCounter].
func (s *Store) CountParkedUntil(ctx context.Context, until time.Time) (count int64, since time.Time, err error) {
	var first *time.Time
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Row(ctx, s.db.In(countParkedUntil), []any{until}, &count, &first)
	})
	return count, db.OrZero(first), db.Unanswered("count parked messages", err)
}
