package items

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// The outbox is a queue. A page is the messages of a bucket with the lowest numbers, and saving the cursor behind it deletes
// them. A window's end names the buckets that had messages, so that the others are not read.

// nothingLeft is the end of a window in an empty outbox. Any other is unique, so that a relay opens it.
const nothingLeft = "0"

func hasMessages(cursor store.Cursor) bool {
	filled, _, _ := strings.Cut(cursor.Cur, " ")
	buckets, err := strconv.ParseUint(filled, 16, 64)
	return err != nil || buckets&(1<<cursor.Bucket) != 0
}

// Together calls do for each number below count at once, and returns the first error.
func Together(count int, do func(i int) error) error {
	failures := make([]error, count)
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { failures[i] = do(i) })
	}
	all.Wait()
	return cmp.Or(failures...)
}

// eachQueued calls see for the docs of a span of a queue, up to its limit if it has one.
func eachQueued[D any, P docOf[D]](ctx context.Context, t *Transactions, name string, span Span, see func(P) error) error {
	span.Limit = cmp.Or(span.Limit, math.MaxInt32)
	for more := true; more && span.Limit > 0; {
		found, goesOn, err := t.queues.Range(ctx, name, span)
		docs, err := decodedAll[D, P](found, err)
		for i := 0; i < len(docs) && err == nil; i++ {
			err = see(docs[i])
		}
		if err != nil || len(found) == 0 {
			return err
		}
		span = span.after(found[len(found)-1].Place)
		more, span.Limit = goesOn, span.Limit-len(found)
	}
	return nil
}

func queued[D any, P docOf[D]](ctx context.Context, t *Transactions, name string, span Span) (docs []P, err error) {
	err = eachQueued(ctx, t, name, span, func(d P) error {
		docs = append(docs, d)
		return nil
	})
	return docs, err
}

// Open returns the end of the next window; see [store.Outbox]. It asks each bucket, and the delayed messages.
func (t *Transactions) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	var highest highest
	err := t.do(ctx, "open window", func() error { return t.ask(ctx, allQueues, &highest) })
	opening := t.opening(highest)
	for _, one := range beginnings {
		opening.Starts[one] = 0
	}
	return opening, err
}

// highest has the last number of each bucket, or 0.
type highest [store.Buckets]int64

// ask sends a request for each of the queues.
func (t *Transactions) ask(ctx context.Context, queues queueSet, found *highest) error {
	return Together(store.Buckets+1, func(queue int) (err error) {
		var row *rowDoc
		switch {
		case !queues.Has(queue):
		case queue == store.Buckets:
			_, err = t.firstDelayed(ctx, 1)
		default:
			if row, err = t.endOf(ctx, queue, true); row != nil {
				found[queue] = row.ID.Number
			}
		}
		return err
	})
}

func (t *Transactions) opening(found highest) store.Opening {
	opening := store.Opening{Cur: nothingLeft, Starts: make(map[string]int64)}
	var filled uint64
	for bucket, number := range found {
		if opening.High = max(opening.High, number); number > 0 {
			filled |= 1 << bucket
		}
	}
	if filled != 0 {
		opening.Cur = fmt.Sprintf("%x %s", filled, hexOf(randomID()))
	}
	t.news.each(delayedSet, func(int) {
		if due := t.news.nextDue; !due.IsZero() {
			opening.NextDue = max(due.Sub(t.now()), 0)
			opening.Due = opening.NextDue == 0
		}
	})
	return opening
}

// Read returns the next messages of each window; see [store.Outbox].
func (t *Transactions) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	pages := make([]store.Page, len(cursors))
	err := t.do(ctx, "read outbox", func() error {
		return Together(len(cursors), func(i int) (err error) {
			pages[i], err = t.read(ctx, cursors[i], limit)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return pages, nil
}

// pageMessages keeps the IDs of a page within the item of its bucket.
const pageMessages = 1000

func (t *Transactions) read(ctx context.Context, cursor store.Cursor, limit store.Limit) (page store.Page, err error) {
	if !hasMessages(cursor) {
		return store.Page{Through: t.pages.Read(cursor, nil, true)}, nil
	}
	if err := t.deletePassed(ctx, cursor); err != nil {
		return page, err
	}
	most, unsaved := min(limit.Messages, pageMessages), t.pages.PassedBy(cursor)
	found, more, err := t.queues.Range(ctx, queueOf(cursor.Bucket), Span{To: placeOf(cursor.High) + last, Limit: most + len(unsaved) + 1})
	rows, err := decodedAll[rowDoc](found, err)
	rows = slices.DeleteFunc(rows, func(row *rowDoc) bool { return slices.Contains(unsaved, row.ID) })
	fit := 0
	// A sink tells a page's messages apart by their numbers.
	for size := 0; fit < min(len(rows), most) && (fit == 0 || size < limit.Bytes && rows[fit].ID.Number != rows[fit-1].ID.Number); fit++ {
		size += len(rows[fit].body.Payload)
	}
	if err == nil {
		fit, err = t.unbroken(ctx, rows[:fit], unsaved)
	}
	if err != nil {
		return page, err
	}
	page.Messages = notNil(rules.Mapped(rows[:fit], func(row *rowDoc) store.Outgoing { return t.outgoing(row.head, row.body, row.ID.Number) }))
	page.Through = t.pages.Read(cursor, rules.Mapped(rows[:fit], func(row *rowDoc) rowID { return row.ID }), !more && fit == len(rows))
	return page, nil
}

// unbroken returns how many rows come before the first whose key's previous message was missed. Reading a queue is no
// snapshot: it can pass a place before a write shows there, and then see that write's successor.
func (t *Transactions) unbroken(ctx context.Context, rows []*rowDoc, passed []rowID) (int, error) {
	seen := map[rowID]bool{{}: true}
	for _, id := range passed {
		seen[id] = true
	}
	var unsure []int
	for i, row := range rows {
		if seen[row.ID] = true; !seen[row.Before] {
			unsure = append(unsure, i)
		}
	}
	gone, err := t.queues.AreGone(ctx, rules.Mapped(unsure, func(i int) Key { return rowKey(rows[i].Before) })...)
	if at := slices.Index(gone, false); at >= 0 && err == nil {
		return unsure[at], nil
	}
	return len(rows), err
}

// deletePassed finishes a save whose outcome this process does not know.
func (t *Transactions) deletePassed(ctx context.Context, cursor store.Cursor) error {
	if t.pages.IsClean(cursor) {
		return nil
	}
	d, err := get[bucketDoc](ctx, t.base, bucketKey(cursor.Bucket))
	if d == nil {
		return err
	}
	return t.queues.Remove(ctx, rules.Mapped(d.Passed, rowKey)...)
}

// SaveAndRead stores a cursor and reads the next page; see [store.Outbox].
func (t *Transactions) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	if err := t.Save(ctx, cursor); err != nil {
		return store.Page{}, err
	}
	page, err := t.read(ctx, cursor, limit)
	return page, failed("read outbox", err)
}

// Tidy does nothing, since saving a cursor deletes what it has passed; see [store.Outbox].
func (*Transactions) Tidy(context.Context) (store.Tidied, error) { return store.Tidied{}, nil }
