package relay

import (
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// countParkedUntil omits messages behind a dead one, since it is the dead message that needs attention.
// It stops at $2 messages.
var countParkedUntil = `
SELECT count(*), min(parked_at)
FROM (
  SELECT parked_at
  FROM generate_series(0, 15) AS asked
  CROSS JOIN LATERAL (` + strings.ReplaceAll(headsOfKeys, "$1", "asked") + `
    SELECT run.parked_at, run.stopped
    FROM head
    CROSS JOIN LATERAL (
      SELECT head.parked_at, false AS stopped
      WHERE head.ordering_key IS NULL
      UNION ALL
      (SELECT parked_at, bool_or(dead_at IS NOT NULL) OVER (ORDER BY ordering_key, id)
       FROM oncebox.outbox_parked
       WHERE bucket = asked AND NOT released AND ordering_key BETWEEN head.ordering_key AND head.ordering_key
       LIMIT $2::bigint)
    ) AS run
  ) AS waiting
  WHERE NOT stopped AND parked_at <= $1
  LIMIT $2::bigint
) AS counted`

// CountParkedUntil counts the messages that have been parked for a while, up to [store.MaxCount]; see [store.ParkedCounter].
func (s *Store) CountParkedUntil(ctx context.Context, until time.Time) (count int64, since time.Time, err error) {
	var first *time.Time
	err = s.db.Pipeline(ctx, db.InOrder, db.Call{
		SQL: s.db.In(countParkedUntil), Args: []any{until, store.MaxCount}, Each: func(scan func(...any) error) error { return scan(&count, &first) },
	})
	return count, db.OrZero(first), db.Unanswered("count parked messages", err)
}
