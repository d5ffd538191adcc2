package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

const listParked = `
SELECT id, message_id, topic, coalesce(ordering_key, ''), headers::text, payload, at,
       extract(epoch FROM oncebox.clock() - at)::float8,
       bucket, attempts, last_error, dead_at IS NOT NULL, released, parked_at,
       extract(epoch FROM next_at - oncebox.clock())::float8
FROM oncebox.outbox_parked
WHERE id > $1 AND $which
ORDER BY id
LIMIT $2`

// ListParked returns parked messages; see [store.Operator].
func (s *Store) ListParked(ctx context.Context, after int64, limit int, dead bool) ([]store.ParkedMessage, error) {
	sql := s.sql.parked.list
	if dead {
		sql = s.sql.parked.listDead
	}
	return db.List(ctx, s.db, "list parked messages", limit, sql, []any{after, limit}, func(scan func(...any) error) (one store.ParkedMessage, err error) {
		var left float64
		var textErr error
		one.Outgoing, err = s.scanOutgoing(scan, &one.Bucket, &one.Attempts, &one.Error, &one.Dead, &one.Released, &one.ParkedAt, &left)
		one.Error, textErr = db.DecodeText(one.Error)
		one.Wait = max(0, time.Duration(left*float64(time.Second)))
		return one, errors.Join(err, textErr)
	})
}

// The operator's actions. Each returns the message's fields for the audit entry.
const (
	retryParked = `
UPDATE oncebox.outbox_parked
SET attempts = 0, next_at = oncebox.clock(), dead_at = NULL, released = false
WHERE id = $1
RETURNING message_id, topic`

	skipParked = `
UPDATE oncebox.outbox_parked
SET released = true
WHERE id = $1 AND (dead_at IS NOT NULL AND NOT released) IS TRUE
RETURNING message_id, topic`

	dropParked = `
DELETE FROM oncebox.outbox_parked
WHERE id = $1
RETURNING message_id, topic`

	editParked = `
UPDATE oncebox.outbox_parked
SET headers = $2::jsonb, payload = coalesce($3, payload)
WHERE id = $1
RETURNING message_id, topic`

	readParked = `
SELECT id, message_id, topic, coalesce(ordering_key, ''), headers::text, payload, at, 0::float8
FROM oncebox.outbox_parked
WHERE id = $1
FOR UPDATE`

	insertAudit = `
INSERT INTO oncebox.outbox_audit (verb, who, why, parked, message_id, topic, detail)
VALUES ($1, $2, $3, $4, $5, $6, $7)`
)

// RetryParked makes a message due; see [store.Operator].
func (s *Store) RetryParked(ctx context.Context, order store.Order) error {
	return s.order(ctx, "retry", order, "", s.sql.parked.retry, nil)
}

// SkipParked unblocks the ordering key of a dead message; see [store.Operator].
func (s *Store) SkipParked(ctx context.Context, order store.Order) error {
	return s.order(ctx, "skip", order, "", s.sql.parked.skip, nil)
}

// DropParked removes a message; see [store.Operator].
func (s *Store) DropParked(ctx context.Context, order store.Order) error {
	return s.order(ctx, "drop", order, "", s.sql.parked.drop, nil)
}

// EditHeaders changes a parked message's headers; see [store.Operator]. The audit entry records their
// names, but not their values.
func (s *Store) EditHeaders(ctx context.Context, order store.Order, set map[string]string, unset []string) error {
	changed := slices.Concat(slices.Sorted(maps.Keys(set)), unset)
	if err := (store.Message{Topic: "any", Headers: set}).Validate(s.db.Largest); err != nil {
		return fmt.Errorf("edit headers: %w", err)
	}
	if len(changed) == 0 || slices.ContainsFunc(unset, func(name string) bool { return name == "" || strings.Contains(name, ",") }) {
		return errors.New("edit headers: nothing to change, or a name to remove is empty or holds a comma")
	}
	return s.order(ctx, "edit headers", order, strings.Join(changed, ", "), s.sql.parked.edit, func(on db.Session) ([]any, error) {
		return s.edited(ctx, on, order.Number, set, unset)
	})
}

// edited locks a parked message, and returns the arguments of editParked.
func (s *Store) edited(ctx context.Context, on db.Session, number int64, set map[string]string, unset []string) ([]any, error) {
	one, err := s.scanOutgoing(func(into ...any) error { return on.Row(ctx, s.sql.parked.read, []any{number}, into...) })
	if err = cmp.Or(err, one.Unreadable); err != nil {
		return nil, err
	}
	headers := make(map[string]string)
	maps.Copy(headers, one.Headers)
	maps.Copy(headers, set)
	maps.DeleteFunc(headers, func(name, _ string) bool { return slices.Contains(unset, name) })
	if one.Headers = headers; one.Ciphertext == nil {
		return []any{db.EncodeHeaders(headers), nil}, nil
	}
	sealed, err := s.db.Seal(one.Message)
	return []any{db.EncodeHeaders(sealed.Headers), sealed.Payload}, err
}

// order runs a verb on one parked message and records it in the same transaction. more, if not nil, returns the
// arguments of sql after the message's number.
func (s *Store) order(ctx context.Context, verb string, order store.Order, detail, sql string, more func(db.Session) ([]any, error)) error {
	if err := order.Validate(); err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	err := s.db.Transaction(ctx, func(on db.Session) error {
		var id, topic string
		var args []any
		err := s.holdParked(ctx, on, order)
		if err == nil && more != nil {
			args, err = more(on)
		}
		if err == nil {
			err = on.Row(ctx, sql, append([]any{order.Number}, args...), &id, &topic)
		}
		if errors.Is(err, db.ErrNoRows) {
			return store.ErrNotParked
		}
		if err != nil {
			return err
		}
		_, err = on.Exec(ctx, s.sql.parked.audit, []any{verb, order.Who, order.Why, order.Number, id, topic, detail})
		return err
	})
	if errors.Is(err, store.ErrNotParked) || errors.Is(err, store.ErrUnreadable) {
		return fmt.Errorf("%s: %w", verb, err)
	}
	return db.Unavailable(verb, err)
}

const lockParked = `SELECT dead_at IS NOT NULL, released FROM oncebox.outbox_parked WHERE id = $1 FOR UPDATE`

// holdParked locks a message and checks that it is in the state that the order expects, if any.
func (s *Store) holdParked(ctx context.Context, on db.Session, order store.Order) error {
	if order.Expect == "" {
		return nil
	}
	var found store.Parked
	err := on.Row(ctx, s.sql.parked.lock, []any{order.Number}, &found.Dead, &found.Released)
	if err == nil && found.State() != order.Expect {
		return store.ErrNotParked
	}
	return err
}

const listAudit = `
SELECT at, verb, who, why, coalesce(parked, 0), message_id, topic, detail
FROM oncebox.outbox_audit
ORDER BY id DESC
LIMIT $1`

// Audit returns operators' latest changes to the outbox; see [store.Operator].
func (s *Store) Audit(ctx context.Context, limit int) ([]store.AuditEntry, error) {
	return db.List(ctx, s.db, "list changes", limit, s.sql.parked.log, []any{limit}, func(scan func(...any) error) (e store.AuditEntry, err error) {
		err = scan(&e.At, &e.Verb, &e.Who, &e.Why, &e.Number, &e.MessageID, &e.Topic, &e.Detail)
		return e, err
	})
}

const countDelayed = `SELECT count(*) FROM (SELECT FROM oncebox.outbox_delayed LIMIT $1) AS waiting`

// outboxState counts up to $1 messages of each kind. Only a dead message can be released.
const outboxState = `
SELECT (SELECT count(*) FROM (SELECT FROM oncebox.outbox_parked WHERE dead_at IS NULL AND NOT released LIMIT $1) AS parked),
       (SELECT count(*) FROM (SELECT FROM oncebox.outbox_parked WHERE dead_at IS NOT NULL LIMIT $1) AS dead),
       (SELECT count(*) FROM oncebox.outbox_relay WHERE` + alive + `)::int,
       (SELECT sum(pg_total_relation_size(inhrelid)) FROM pg_inherits WHERE inhparent = 'oncebox.outbox'::regclass)::bigint`

const bucketStates = `
SELECT bucket, EXISTS (SELECT FROM oncebox.outbox_relay WHERE relay = owner AND` + alive + `), epoch,
       extract(epoch FROM oncebox.clock() - known_at)::float8, prev::text, coalesce(cur::text, ''), last_id, high_id
FROM oncebox.outbox_position
ORDER BY bucket`

const refusesRelays = `
SELECT NOT (` + numberedHere + `)
  AND EXISTS (` + usedSlots + `)
FROM oncebox.outbox_origin AS origin`

// Restored reports whether the outbox has messages and relays refuse it with [store.ErrRestored].
func Restored(ctx context.Context, s *Store) (restored bool, err error) {
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, s.sql.bucket.refuses, nil, &restored) })
	return restored, db.Unanswered("look at the outbox's origin", err)
}

// maxLooks bounds how many slots are looked into for a bucket's oldest message.
const maxLooks = 2 * slots

// State returns the state of the outbox and its buckets; see [store.Operator].
//
// Invariant: the reads follow the way of a message: delayed, in a bucket, parked. One that moves meanwhile may count twice, but is not missed.
func (s *Store) State(ctx context.Context) (state store.OutboxState, err error) {
	var cursors []store.Cursor
	var beginnings []string
	err = s.db.Query(ctx, func(on db.Session) error {
		err := on.Row(ctx, s.sql.parked.delayed, []any{store.MaxCount}, &state.Delayed)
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
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Row(ctx, s.sql.parked.state, []any{store.MaxCount}, &state.Parked, &state.Dead, &state.Relays, &state.Bytes)
	})
	return state, db.Unanswered("look at outbox", err)
}

// oldest is the age of the first message after the cursor.
func (s *Store) oldest(ctx context.Context, cursor store.Cursor) (time.Duration, error) {
	for range maxLooks {
		if cursor.Last >= cursor.High {
			break
		}
		pages, err := s.Read(ctx, []store.Cursor{cursor}, store.Limit{Messages: 1, Bytes: 1})
		if err != nil {
			return 0, err
		}
		if found := pages[0].Messages; len(found) > 0 {
			return max(found[0].Age, time.Microsecond), nil // also if the clock was set back
		}
		cursor.Last = pages[0].Through
	}
	return 0, nil
}

// AnyAlive reports whether a relay holds a lease.
func AnyAlive(ctx context.Context, s *Store) (found bool, err error) {
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, s.sql.anyRelay, nil, &found) })
	return found, err
}
