package sweep

import (
	"context"
	"strconv"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A ring table is emptied as a whole. It has expired when its newest intent is too old for the ring, so
// that it gets no more writes, and all its claims are forgotten. "inbox_ring" stands for its name.
const (
	// dayClosed reports whether the table gets no more writes, judging by its newest ID; NULL if it is
	// empty. IDs begin with the stable time in ms.
	dayClosed = `
SELECT (SELECT to_timestamp(('x' || left(translate(claim_id::text, '-', ''), 12))::bit(48)::bigint / 1000.0) < ` + soberNow + ` - interval '745 hours'
        FROM oncebox.inbox_ring
        ORDER BY claim_id DESC
        LIMIT 1)`
	// dayBegun samples some claims, since usually all of a day's claims are forgotten, or none.
	dayBegun = `
SELECT NOT EXISTS (
  SELECT
  FROM (SELECT consumer, at FROM oncebox.inbox_ring LIMIT 1000) AS claim
  WHERE claim.at >= $until(claim))`
	dayOver = `
SELECT coalesce(bool_and(claim.at < $until(claim)), true), count(*), count(*) FILTER (WHERE claim.failed OR $deferred(claim))
FROM oncebox.inbox_ring AS claim`
	// keepDay copies the claims of dead letters and deferred messages to inbox, where intents of that age are also looked up.
	keepDay = `
INSERT INTO oncebox.inbox (at, consumer, failed, claim_id, fingerprint)
SELECT at, consumer, failed, claim_id, fingerprint
FROM oncebox.inbox_ring AS claim
WHERE failed AND EXISTS (SELECT FROM oncebox.dead_letter AS letter WHERE letter.claim_id = claim.claim_id OFFSET 0) OR $deferred(claim)
ON CONFLICT DO NOTHING`
	// keepClaimsAway waits for the table's writers, and blocks new ones.
	keepClaimsAway = `LOCK TABLE oncebox.inbox_ring IN SHARE MODE`
	lockDay        = `LOCK TABLE oncebox.inbox_ring IN ACCESS EXCLUSIVE MODE`
)

type dayStatements struct {
	closed, away, keep, lock string
	now, then                daySteps
}

// daySteps find out whether a day is over.
type daySteps struct{ begun, over string }

// daysDue limits checks of the ring to one per half hour: finding that a table has not expired may take a scan.
const daysDue = `
SELECT position > 0 OR done_at IS NULL OR done_at NOT BETWEEN oncebox.clock() - interval '30 minutes' AND oncebox.clock()
FROM oncebox.sweep
WHERE part = 'days'`

// sweepDay empties the next expired table, starting at position.
//
// Invariant: expiry is checked while writers are locked out. The table's day may come round again at
// that moment, and a claim committed after the check would be lost.
func (s *Store) sweepDay(ctx context.Context, on db.Session, position int64, done *store.Swept) (next int64, err error) {
	for day := position; day < db.RingDays; day++ {
		sql := s.ready().day[day]()
		begun, err := sql.hasBegun(ctx, on, sql.now)
		if err != nil {
			return 0, err
		}
		if begun {
			empty, err := s.db.Emptying(ctx, on, "inbox_day_"+strconv.FormatInt(day, 10))
			if err == nil {
				done.Removed, err = sql.sweep(ctx, on, empty)
			}
			return (day + 1) % db.RingDays, err // which ends the locks
		}
	}
	return 0, nil
}

// sweep empties the table by a statement, if it is over.
func (s *dayStatements) sweep(ctx context.Context, on db.Session, empty string) (removed int64, err error) {
	if err := db.ExecAll(ctx, on, db.LockTimeout, s.away); err != nil {
		return 0, err
	}
	over, rows, failed, err := s.isOver(ctx, on, s.now)
	if err != nil || !over {
		return 0, err
	}
	var kept int64
	if failed > 0 {
		if kept, err = on.Exec(ctx, s.keep, nil); err != nil {
			return 0, err
		}
	}
	return rows - kept, db.ExecAll(ctx, on, s.lock, empty)
}

// hasBegun is a cheap check of whether the table may have expired.
func (s *dayStatements) hasBegun(ctx context.Context, on db.Session, steps daySteps, args ...any) (begun bool, err error) {
	var closed *bool
	if err := on.Row(ctx, s.closed, nil, &closed); err != nil || closed == nil || !*closed {
		return false, err
	}
	err = on.Row(ctx, steps.begun, args, &begun)
	return begun, err
}

// isOver also counts the day's claims, and those of messages that were dead-lettered or are deferred.
func (s *dayStatements) isOver(ctx context.Context, on db.Session, steps daySteps, args ...any) (over bool, rows, failed int64, err error) {
	if begun, err := s.hasBegun(ctx, on, steps, args...); err != nil || !begun {
		return false, 0, 0, err
	}
	err = on.Row(ctx, steps.over, args, &over, &rows, &failed)
	return over, rows, failed, err
}
