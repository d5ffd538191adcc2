package memory

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// outbox are the messages of committed transactions. The store's mutex guards it. A snapshot
// is how many transactions have committed messages, in decimal.
type outbox struct {
	clock    *clock
	origin   string // differs between stores, or a sink would take one store's messages for those of another
	commits  int64
	number   int64
	delays   int64 // numbers the delayed messages
	messages []stored
	delayed  []delayed
	buckets  [store.Buckets]bucket
	relays   map[store.RelayID]time.Time // when each registration expires
	parked   map[int64]*store.ParkedMessage
	retryAt  map[int64]time.Time // of what is parked
	watches  watches             // the store's
	appended *bell.Bell
}

// stored is a message with the transaction that has committed it.
type stored struct {
	store.Outgoing
	commit int64
}

type delayed struct {
	store.Message
	number int64
	dueAt  time.Time
	held   *cancellation // nil unless an open transaction has canceled it
}

func newOutbox(clock *clock, watches watches) *outbox {
	o := &outbox{
		clock: clock, watches: watches, origin: rand.Text(),
		relays: make(map[store.RelayID]time.Time), parked: make(map[int64]*store.ParkedMessage),
		retryAt: make(map[int64]time.Time), appended: bell.New(),
	}
	for i := range o.buckets {
		o.buckets[i].cursor = store.Cursor{Bucket: i, Prev: "0"}
		o.buckets[i].savedAt = o.clock.now()
	}
	return o
}

// Append stores messages in the transaction of ctx; see [store.Appender].
func (s *Store) Append(ctx context.Context, messages ...store.Message) error {
	tx, err := TxFrom(ctx)
	if err != nil {
		return err
	}
	if err := rules.CheckMessages(messages, store.DefaultMaxMessageBytes); err != nil || rebuild.Mutes(ctx) {
		return err
	}
	return tx.use(func() {
		for _, one := range rebuild.Assign(ctx, &tx.ids, messages) {
			one.Headers, one.Payload = maps.Clone(one.Headers), bytes.Clone(one.Payload)
			tx.sent = append(tx.sent, one)
		}
	})
}

// commit numbers the messages and notifies listeners.
func (o *outbox) commit(messages []store.Message) {
	if len(messages) == 0 {
		return
	}
	o.commits++
	for _, one := range messages {
		if one.Delay > 0 {
			o.delays++
			o.delayed = append(o.delayed, delayed{Message: one, number: o.delays, dueAt: o.clock.now().Add(one.Delay)})
			continue
		}
		o.number++
		o.messages = append(o.messages, stored{store.Outgoing{Message: one, Number: o.number, At: o.clock.now()}, o.commits})
	}
	o.appended.Ring()
	o.watches.wake()
}

// Appended returns a channel that is signalled when messages are committed; see [store.Outbox].
func (s *Store) Appended() (rung <-chan struct{}, stop func()) { return s.outbox.appended.Listen() }

// Open returns the end of the next window; see [store.Outbox].
func (s *Store) Open(_ context.Context, beginnings []string) (store.Opening, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox
	opening := store.Opening{Cur: strconv.FormatInt(o.commits, 10), High: o.number, Starts: make(map[string]int64), Incarnation: "memory"}
	for _, one := range beginnings {
		opening.Starts[one] = 0
	}
	opening.Due = slices.ContainsFunc(o.delayed, o.due)
	return opening, nil
}

func (o *outbox) due(one delayed) bool { return one.held == nil && !o.clock.now().Before(one.dueAt) }

// Read returns the next messages of each window; see [store.Outbox].
func (s *Store) Read(_ context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pages := make([]store.Page, len(cursors))
	for i, cursor := range cursors {
		pages[i] = s.outbox.page(cursor, limit)
	}
	return pages, nil
}

func (o *outbox) page(c store.Cursor, limit store.Limit) store.Page {
	page := store.Page{Through: c.High}
	size := 0
	for _, one := range o.messages {
		if one.Bucket() != c.Bucket || one.Number <= c.Last || one.Number > c.High || one.commit <= count(c.Prev) || one.commit > count(c.Cur) {
			continue
		}
		out := one.Outgoing
		out.Age = o.clock.now().Sub(out.At)
		page.Messages = append(page.Messages, out)
		if size += len(out.Payload); len(page.Messages) == limit.Messages || size >= limit.Bytes {
			page.Through = out.Number
			break
		}
	}
	return page
}

// isPublished reports whether the saved cursor of a message's bucket has passed the message.
func (o *outbox) isPublished(message stored) bool {
	cursor := o.buckets[message.Bucket()].cursor
	return message.commit <= count(cursor.Prev) || message.commit <= count(cursor.Cur) && message.Number <= cursor.Last
}

func count(snapshot string) int64 {
	n, _ := strconv.ParseInt(snapshot, 10, 64) // made here
	return n
}

// MoveDue moves delayed messages that are due into the outbox; see [store.Outbox].
func (s *Store) MoveDue(_ context.Context, limit int) (moved int, err error) {
	if limit < 1 {
		return 0, fmt.Errorf("move delayed messages: limit: %d is less than 1", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox
	slices.SortStableFunc(o.delayed, func(a, b delayed) int { return a.dueAt.Compare(b.dueAt) })
	var due []store.Message
	o.delayed = slices.DeleteFunc(o.delayed, func(one delayed) bool {
		if len(due) == limit || !o.due(one) {
			return false
		}
		one.Delay = 0
		due = append(due, one.Message)
		return true
	})
	o.commit(due)
	return len(due), nil
}

// Tidy forgets messages that every bucket has passed; see [store.Outbox].
func (s *Store) Tidy(context.Context) (store.Tidied, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox
	before := len(o.messages)
	o.messages = slices.DeleteFunc(o.messages, func(one stored) bool {
		return one.commit <= count(o.buckets[one.Bucket()].cursor.Prev)
	})
	if before > 0 && len(o.messages) == 0 {
		return store.Tidied{Emptied: 1}, nil
	}
	return store.Tidied{}, nil
}
