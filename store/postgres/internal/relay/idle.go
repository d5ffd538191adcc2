package relay

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/pgshared/lookout"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// hasNews is true if a relay that opens a window would have anything to do.
const hasNews = `
SELECT high > start OR server <> $2 OR due_in <= $3
FROM ($opening) AS opening (cur, high, server, due_in, prev, start)`

// WatchOutbox watches for messages; see [store.Idling]. It needs a pool of pgx without hooks.
func (s *Store) WatchOutbox(ctx context.Context, beyond store.Opening, every time.Duration) (news <-chan struct{}, stop func()) {
	given := strings.NewReplacer("$1", lookout.Text(beyond.Cur), "$2", lookout.Text(beyond.Incarnation), "$3", fmt.Sprint(every.Seconds()))
	return s.db.Watch(ctx, given.Replace(strings.Replace(hasNews, "$opening", openWindow, 1)), every)
}

// renewSteady returns no row if there is more to do than to renew.
//
// Invariant: the lease is tested after the lock is taken. The snapshot is older than the lock, but no other relay has
// taken a bucket of one that is still alive.
const renewSteady = `
WITH renewed AS (
  UPDATE oncebox.outbox_relay
  SET alive_until = oncebox.clock() + make_interval(secs => least($2::float8, 82800))
  WHERE relay = $1 AND current_setting('transaction_isolation') = 'read committed'
    AND (SELECT id FROM oncebox.outbox_parked` + db.ByIndex + ` ORDER BY id LIMIT 1) IS NULL
    AND CASE WHEN pg_try_advisory_xact_lock($3) THEN` + alive + ` END
  RETURNING relay
)
SELECT leased.*, origin.id::text
FROM (` + leasedBuckets + `) AS leased, renewed, oncebox.outbox_origin AS origin
WHERE` + sameCluster + ` AND 16 = (SELECT count(*) FROM ` + positions + ` WHERE` + notAhead + `)
ORDER BY leased.bucket`

// renewSteadily is Lease in one statement, for a relay that has its share and nothing to save. It reports whether that was enough.
func (s *Store) renewSteadily(ctx context.Context, request store.LeaseRequest) (lease store.Lease, enough bool, err error) {
	if request.Fresh || len(request.Idle) > 0 || len(request.Unparked) == 0 {
		return lease, false, nil
	}
	var incarnation string
	args := []any{db.UUIDOf(request.Relay), db.Seconds(request.For), s.bucketsLock()}
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.sql.bucket.steady, args, func(scan func(...any) error) error {
			return scanLeased(func(into ...any) error { return scan(append(into, &lease.Origin)...) }, request.Relay, &lease, &incarnation)
		})
	})
	if db.Refused(err) { // the full renewal gets past it, or deals with it
		return lease, false, nil
	}
	for bucket := range store.Buckets {
		if slices.Contains(request.Unparked, bucket) {
			lease.Unparked = append(lease.Unparked, bucket)
		}
	}
	return lease, lease.Origin != "" && len(lease.Buckets) >= lease.Share, err
}
