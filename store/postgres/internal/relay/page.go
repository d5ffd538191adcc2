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
type slotStatements struct{ page, pages, passed, lock, age, count string }

func newSlotStatements(in func(string) string) slotStatements {
	return slotStatements{page: in(ReadPage), pages: in(readPages), passed: in(slotPassed), lock: in(lockSlot), age: in(slotAge), count: in(countSlot)}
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

// readPages is ReadPage for each of several windows. A row ends with the place of its window among them.
const readPages = `
SELECT page.*, given.place
FROM ROWS FROM (json_to_recordset($1::text::json) AS (bucket smallint, prev pg_snapshot, cur pg_snapshot, last bigint, high bigint))
  WITH ORDINALITY AS given (bucket, prev, cur, last, high, place)
CROSS JOIN LATERAL (
  SELECT id, message_id, topic, coalesce(ordering_key, ''), headers::text, payload, at, date_part('epoch', oncebox.clock() - at)
  FROM oncebox.outbox_slot AS message
  WHERE message.bucket = given.bucket AND id > given.last AND id <= given.high
    AND pg_visible_in_snapshot(xid, given.cur)
    AND NOT pg_visible_in_snapshot(xid, given.prev)
  ORDER BY message.bucket, id
  LIMIT $2
) AS page`

// pageSettings also keeps the plan, which has no choice left.
var pageSettings = db.Call{SQL: db.PageSettings + `, set_config('plan_cache_mode', 'force_generic_plan', true)`, Each: db.SkipRow}

// Read returns the next messages of each window; see [store.Outbox]. A page never spans two slots (outbox tables), and each slot takes one statement.
func (s *Store) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	pages := make([]store.Page, len(cursors))
	bySlot := make(map[int64][]*reading)
	for i, cursor := range cursors {
		one := newReading(cursor, limit, &pages[i])
		bySlot[one.slot] = append(bySlot[one.slot], one)
	}
	calls := []db.Call{pageSettings}
	for _, together := range bySlot {
		calls = append(calls, s.read(together...))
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
	err := s.db.Pipeline(ctx, fence(s.save(cursor), &held), pageSettings, s.read(newReading(cursor, limit, &page)))
	if err != nil {
		return store.Page{}, db.Unavailable("read outbox", err)
	}
	if !held {
		return store.Page{}, fmt.Errorf("save cursor: %w", store.ErrLeaseLost)
	}
	return page, nil
}

// reading is a page that is being read, from the slot in which its cursor is.
type reading struct {
	givenCursor
	slot  int64
	limit store.Limit
	into  *store.Page
	bytes int
}

func newReading(c store.Cursor, limit store.Limit, into *store.Page) *reading {
	block := (c.Last + 1) / slotIDs
	into.Through = min(c.High, (block+1)*slotIDs-1)
	given := givenCursor{Bucket: c.Bucket, Prev: c.Prev, Cur: c.Cur, Last: c.Last, High: into.Through}
	return &reading{givenCursor: given, slot: block % slots, limit: limit, into: into}
}

func (r *reading) isFull() bool {
	return len(r.into.Messages) > 0 && (len(r.into.Messages) == r.limit.Messages || r.bytes >= r.limit.Bytes)
}

func (r *reading) add(one store.Outgoing) {
	if r.into.Messages == nil { // numbers are spread about evenly over the buckets
		r.into.Messages = make([]store.Outgoing, 0, min(int64(r.limit.Messages), (r.High-r.Last)/store.Buckets*5/4+1))
	}
	r.into.Messages = append(r.into.Messages, one)
	if r.bytes += max(len(one.Payload), len(one.Ciphertext)); r.isFull() {
		r.into.Through = one.Number
	}
}

// read reads pages of one slot. A single one, as of a backlog, has the plainer statement.
func (s *Store) read(all ...*reading) db.Call {
	first, place, full := all[0], 1, 0
	call := db.Call{SQL: s.sql.slot[first.slot].page, Args: []any{first.Bucket, first.Last, first.High, first.Cur, first.Prev, first.limit.Messages}}
	row := s.newOutgoingRow()
	if len(all) > 1 {
		given := make([]givenCursor, len(all))
		for i, one := range all {
			given[i] = one.givenCursor
		}
		call, row = db.Call{SQL: s.sql.slot[first.slot].pages, Args: []any{asArgument(given), first.limit.Messages}}, s.newOutgoingRow(&place)
	}
	call.Each = func(scan func(...any) error) error {
		one, err := row.scan(scan)
		if err != nil || all[place-1].isFull() {
			return err
		}
		if all[place-1].add(one); all[place-1].isFull() {
			full++
		}
		if full == len(all) {
			return db.ErrEnough
		}
		return nil
	}
	return call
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
