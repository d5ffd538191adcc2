package postgres

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// outboxState counts what is small and estimates what may be large.
const outboxState = `
SELECT (SELECT count(*) FROM oncebox.outbox_parked WHERE dead_at IS NULL),
       (SELECT count(*) FROM oncebox.outbox_parked WHERE dead_at IS NOT NULL),
       (SELECT count(*) FROM (SELECT FROM oncebox.outbox_delayed LIMIT 100000) AS waiting),
       (SELECT count(*) FROM oncebox.outbox_relay WHERE` + alive + `)::int,
       (SELECT sum(pg_total_relation_size(inhrelid)) FROM pg_inherits WHERE inhparent = 'oncebox.outbox'::regclass)::bigint`

const bucketStates = `
SELECT bucket, EXISTS (SELECT FROM oncebox.outbox_relay WHERE relay = owner AND` + alive + `), epoch,
       extract(epoch FROM oncebox.clock() - known_at)::float8, prev::text, coalesce(cur::text, ''), last_id, high_id
FROM oncebox.outbox_position
ORDER BY bucket`

const refusesRelays = `
SELECT NOT (` + numberedHere + `)
  AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = 'oncebox.outbox'::regclass AND pg_relation_size(inhrelid) > 0)
FROM oncebox.outbox_origin AS origin`

// isRestored reports whether the outbox has messages and relays refuse it with [store.ErrRestored].
func isRestored(ctx context.Context, s *relayStore) (restored bool, err error) {
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, s.sql.bucket.refuses, nil, &restored) })
	return restored, db.Unanswered("look at the outbox's origin", err)
}

// maxLooks bounds how many slots are looked into for a bucket's oldest message.
const maxLooks = 2 * slots

// State returns the state of the outbox and its buckets; see [store.Operator].
func (s *relayStore) State(ctx context.Context) (state store.OutboxState, err error) {
	var cursors []store.Cursor
	var beginnings []string
	err = s.db.Query(ctx, func(on db.Session) error {
		err := on.Row(ctx, s.sql.parked.state, nil, &state.Parked, &state.Dead, &state.Delayed, &state.Relays, &state.Bytes)
		if err != nil {
			return err
		}
		return on.Rows(ctx, s.sql.bucket.states, nil, func(scan func(...any) error) error {
			var one store.BucketState
			var cursor store.Cursor
			var ago float64
			err := scan(&one.Bucket, &one.Owned, &one.Epoch, &ago, &cursor.Prev, &cursor.Cur, &cursor.Last, &cursor.High)
			one.SavedAgo, cursor.Bucket = time.Duration(ago*float64(time.Second)), one.Bucket
			state.Buckets = append(state.Buckets, one)
			cursors, beginnings = append(cursors, cursor), append(beginnings, cursor.Prev)
			if !cursor.Between() {
				beginnings = append(beginnings, cursor.Cur)
			}
			return err
		})
	})
	if err != nil {
		return state, db.Unanswered("look at outbox", err)
	}
	opening, err := s.Open(ctx, beginnings)
	if err != nil {
		return state, err
	}
	for i, cursor := range cursors {
		oldest := time.Duration(0)
		if !cursor.Between() { // what is left of the window that is being published
			if oldest, err = s.oldest(ctx, cursor); err != nil {
				return state, err
			}
			cursor = cursor.Finish()
		}
		cursor.Last, cursor.Cur, cursor.High = opening.Starts[cursor.Prev], opening.Cur, opening.High
		later, err := s.oldest(ctx, cursor)
		if err != nil {
			return state, err
		}
		state.Buckets[i].Oldest = max(oldest, later)
	}
	return state, nil
}

// oldest is the age of the first message after the cursor.
func (s *relayStore) oldest(ctx context.Context, cursor store.Cursor) (time.Duration, error) {
	for range maxLooks {
		if cursor.Last >= cursor.High {
			break
		}
		pages, err := s.Read(ctx, []store.Cursor{cursor}, store.Limit{Messages: 1, Bytes: 1})
		if err != nil {
			return 0, err
		}
		if found := pages[0].Messages; len(found) > 0 {
			return found[0].Age, nil
		}
		cursor.Last = pages[0].Through
	}
	return 0, nil
}

// anyAlive reports whether a relay holds a lease.
func anyAlive(ctx context.Context, s *relayStore) (found bool, err error) {
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, s.sql.anyRelay, nil, &found) })
	return found, err
}
