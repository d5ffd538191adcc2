package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// slotStatements work on one table of the ring; "outbox_slot" in them stands for its name.
type slotStatements struct{ page, passed, lock, age, count string }

func newSlotStatements(in func(string) string) slotStatements {
	return slotStatements{page: in(ReadPage), passed: in(slotPassed), lock: in(lockSlot), age: in(slotAge), count: in(countSlot)}
}

// ReadPage reads the next page of a window in index order. Any other plan would read the whole window
// first, so db.PageSettings rules them out. The age uses date_part(), a float8: the numeric of extract()
// takes a third of the time per row.
const ReadPage = `
SELECT id, message_id, topic, coalesce(ordering_key, ''), headers::text, payload, at,
       date_part('epoch', oncebox.clock() - at)
FROM oncebox.outbox_slot
WHERE bucket = $1 AND id > $2 AND id <= $3
  AND pg_visible_in_snapshot(xid, $4::pg_snapshot)
  AND NOT pg_visible_in_snapshot(xid, $5::pg_snapshot)
ORDER BY bucket, id
LIMIT $6`

// Read returns the next messages of each window; see [store.Outbox]. A page never spans two slots (outbox tables).
func (s *Store) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	pages := make([]store.Page, len(cursors))
	calls := []db.Call{{SQL: db.PageSettings, Each: db.SkipRow}}
	for i, cursor := range cursors {
		calls = append(calls, s.page(cursor, limit, &pages[i]))
	}
	if err := s.db.Pipeline(ctx, calls...); err != nil {
		return nil, db.Unavailable("read outbox", err)
	}
	return pages, nil
}

// SaveAndRead stores a cursor and returns the next page; see [store.Outbox].
func (s *Store) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	var page store.Page
	held := false
	err := s.db.Pipeline(ctx,
		fence(s.save(cursor), &held), db.Call{SQL: db.PageSettings, Each: db.SkipRow}, s.page(cursor, limit, &page))
	if err != nil {
		return store.Page{}, db.Unavailable("read outbox", err)
	}
	if !held {
		return store.Page{}, fmt.Errorf("save cursor: %w", store.ErrLeaseLost)
	}
	return page, nil
}

// page reads from the slot in which the cursor is.
func (s *Store) page(c store.Cursor, limit store.Limit, into *store.Page) db.Call {
	block := (c.Last + 1) / slotIDs
	end := min(c.High, (block+1)*slotIDs-1)
	into.Through = end
	bytes := 0
	row := s.newOutgoingRow()
	return db.Call{
		SQL:  s.sql.slot[block%slots].page,
		Args: []any{c.Bucket, c.Last, end, c.Cur, c.Prev, limit.Messages},
		Each: func(scan func(...any) error) error {
			one, err := row.scan(scan)
			if err != nil {
				return err
			}
			if into.Messages == nil { // numbers are spread about evenly over the buckets
				into.Messages = make([]store.Outgoing, 0, min(int64(limit.Messages), (end-c.Last)/store.Buckets*5/4+1))
			}
			into.Messages = append(into.Messages, one)
			bytes += max(len(one.Payload), len(one.Ciphertext))
			if len(into.Messages) == limit.Messages || bytes >= limit.Bytes {
				into.Through = one.Number
				return db.ErrEnough
			}
			return nil
		},
	}
}

func (s *Store) scanOutgoing(scan func(...any) error, more ...any) (store.Outgoing, error) {
	return s.newOutgoingRow(more...).scan(scan)
}

// outgoingRow is a reusable scan target for messages.
type outgoingRow struct {
	one     store.Outgoing
	headers string
	age     float64
	into    []any
	keys    store.AEAD
}

func (s *Store) newOutgoingRow(more ...any) *outgoingRow {
	r := &outgoingRow{keys: s.db.Keys}
	r.into = append([]any{&r.one.Number, &r.one.ID, &r.one.Topic, &r.one.Key, &r.headers, &r.one.Payload, &r.one.At, &r.age}, more...)
	return r
}

func (r *outgoingRow) scan(scan func(...any) error) (one store.Outgoing, err error) {
	r.one.Payload = nil // the last row's is in use
	if err := scan(r.into...); err != nil {
		return one, err
	}
	one = r.one
	one.Age = time.Duration(r.age * float64(time.Second))
	if db.IsSealed(r.headers) {
		one.Ciphertext = one.Payload
		one.Headers, one.Payload, one.Unreadable = seal.OpenMessage(r.keys, seal.Outbox(one.ID, one.Topic, one.Key), one.Ciphertext)
		return one, nil
	}
	if one.Headers, err = readHeaders(r.headers); err != nil {
		return one, fmt.Errorf("read headers: %w", err)
	}
	return one, nil
}

// readHeaders parses an object of strings as Postgres prints jsonb: {"a": "1", "b": "2"}. Package json
// would take twice as long as the rest of the message, so it is used only for escapes and other forms.
func readHeaders(printed string) (headers map[string]string, err error) {
	if printed == "{}" {
		return nil, nil
	}
	const between = `": "`
	headers = make(map[string]string, strings.Count(printed, between))
	rest, plain := strings.CutPrefix(printed, `{"`)
	for plain && !strings.Contains(printed, `\`) {
		name, behind, _ := strings.Cut(rest, between)
		value, behind, _ := strings.Cut(behind, `"`)
		if strings.Contains(name, `"`) {
			break
		}
		headers[name] = value
		if behind == "}" {
			return headers, nil
		}
		rest, plain = strings.CutPrefix(behind, `, "`)
	}
	clear(headers)
	return headers, json.Unmarshal([]byte(printed), &headers)
}
