package items

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// head is a message without its headers and payload.
type head struct {
	ID, Topic, Key string
	At             time.Time
}

func (h *head) fields(c *codec) {
	c.texts(&h.ID, &h.Topic, &h.Key)
	c.times(&h.At)
}

func (h head) row() seal.Row          { return seal.Outbox(h.ID, h.Topic, h.Key) }
func (h head) message() store.Message { return store.Message{ID: h.ID, Topic: h.Topic, Key: h.Key} }

func (s *Store) outgoing(h head, b body, number int64) store.Outgoing {
	out := store.Outgoing{Message: h.message(), Number: number, At: h.At, Age: max(s.now().Sub(h.At), 0)}
	if out.Headers, out.Payload, out.Unreadable = s.reveal(h.row(), b); b.Sealed {
		out.Ciphertext = b.Payload
	}
	return out
}

// pending is a message that is stored when its unit commits.
type pending struct {
	head
	body  body
	delay time.Duration
}

// pendingOf copies a message that has its ID.
func (s *Store) pendingOf(one store.Message, wasSealed bool) (p pending, err error) {
	p = pending{head: head{ID: one.ID, Topic: one.Topic, Key: one.Key}, delay: one.Delay}
	p.body, err = s.bodyOf(p.row(), maps.Clone(one.Headers), bytes.Clone(one.Payload), wasSealed)
	return p, err
}

// Append adds messages to the unit of ctx; see [store.Appender]. Each key behaves as with LockKey.
func (t *Transactions) Append(ctx context.Context, messages ...store.Message) error {
	u, err := UnitOf(ctx, t)
	if err != nil {
		return err
	}
	if err := rules.CheckMessages(messages, t.limits.MessageBytes); err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ids.Claim.IsZero() {
		messages = slices.Clone(messages)
		for i := range messages {
			messages[i].ID = cmp.Or(messages[i].ID, dedup.RandomMessageID())
		}
	}
	for _, one := range u.ids.Assign(messages) {
		p, err := t.pendingOf(one, false)
		if err != nil {
			u.doomed = cmp.Or(u.doomed, err)
			return failed("append", err)
		}
		items := 1
		if p.Key != "" && !u.keys[p.Key] {
			items, u.keys[p.Key] = 2, true
		}
		if err := u.useLocked(items, func() { u.sent = append(u.sent, p) }); err != nil {
			return err
		}
	}
	return nil
}

// Appended returns a channel that is signalled when a unit's messages are committed; see [store.Outbox].
func (t *Transactions) Appended() (rung <-chan struct{}, stop func()) { return t.appended.Listen() }

// rowID finds a message in the outbox.
//
// Invariant: no two messages have the same. Their numbers may be the same, also after the first is deleted, since a process whose
// clock is behind counts on from its key's last number.
type rowID struct {
	// Number is a time with some chance, and then the bucket. Tie stands for the message's ID, topic and key.
	Number, Tie int64
}

func (h head) tie() int64 {
	sum := digest(h.ID, h.Topic, h.Key)
	return int64(binary.BigEndian.Uint64(sum[:]) >> 1)
}

func (r *rowID) fields(c *codec) {
	number(c, &r.Number)
	number(c, &r.Tie)
}

func placeOf(number int64) string { return fmt.Sprintf("%016x", number) }

func queueOf(bucket int) string { return fmt.Sprintf("o%x", bucket) }

func rowKey(id rowID) Key {
	return Key{Name: queueOf(int(id.Number % store.Buckets)), Place: placeOf(id.Number) + placeOf(id.Tie)}
}

// rowDoc is a message that waits for a relay, in the queue of its bucket.
type rowDoc struct {
	stored
	// Before is its key's previous message, or zero.
	ID, Before rowID
	head       head
	body       body
}

func (d *rowDoc) key() Key { return rowKey(d.ID) }

func (d *rowDoc) fields(c *codec) {
	d.ID.fields(c)
	d.Before.fields(c)
	d.head.fields(c)
	d.body.fields(c)
}

// counterDoc has an ordering key's last message that was not delayed, and the time of its last of any kind. It is replaced with
// each, so numbers and times are in the order of the commits, whatever the clocks say.
type counterDoc struct {
	stored
	Of   [16]byte
	Last rowID
	At   time.Time
}

// counterLasts is longer than any two clocks differ.
const counterLasts = 24 * time.Hour

func (d *counterDoc) key() Key         { return Key{Name: "k" + hexOf(d.Of)} }
func (d *counterDoc) until() time.Time { return d.At.Add(counterLasts) }

func (d *counterDoc) fields(c *codec) {
	c.id(&d.Of)
	d.Last.fields(c)
	c.times(&d.At)
}

const delayedQueue = "d"

// delayedDoc is a message that waits for its time.
type delayedDoc struct {
	stored
	Due time.Time
	// Tie orders those of one unit, and tells others apart.
	Tie  string
	head head
	body body
}

func (d *delayedDoc) key() Key { return Key{Name: delayedQueue, Place: rising(d.Due) + d.Tie} }

func (d *delayedDoc) fields(c *codec) {
	c.times(&d.Due)
	text(c, &d.Tie)
	d.head.fields(c)
	d.body.fields(c)
}

// counters returns those of the messages' keys.
func (e *edit) counters(ctx context.Context, messages []pending) (map[string]*counterDoc, error) {
	all := make(map[string]*counterDoc)
	var names []string
	for _, one := range messages {
		if one.Key != "" && all[one.Key] == nil {
			all[one.Key], names = &counterDoc{Of: digest(one.Key)}, append(names, one.Key)
		}
	}
	found, err := e.table.Get(ctx, rules.Mapped(names, func(name string) Key { return all[name].key() })...)
	for i := 0; i < len(found) && err == nil; i++ {
		var d *counterDoc
		d, err = decoded[counterDoc](found[i])
		all[names[i]] = cmp.Or(d, all[names[i]])
	}
	return all, err
}

// enqueue adds messages to a write.
func (t *Transactions) enqueue(ctx context.Context, e *edit, messages []pending) error {
	counters, err := e.counters(ctx, messages)
	if err != nil {
		return err
	}
	const perMicrosecond, chances = 64, 1 << 12
	next, tie := e.at.UnixMicro()*perMicrosecond, hexOf(randomID())[:16]
	entries, lastRows := make(map[int]Entry), make(map[string]int)
	for i, one := range messages {
		at := len(e.write.Changes)
		counter := cmp.Or(counters[one.Key], new(counterDoc))
		if one.At, counter.At = e.at, rules.Latest(e.at, counter.At.Add(time.Microsecond)); one.delay > 0 {
			// A counter is one step before the start of its delay, also one that v0.3.0 has stored.
			counter.At = rules.Latest(counter.At, t.config.Clock.Latest().Add(-t.config.Clock.Step))
			due := counter.At.Add(t.config.Clock.Step + min(one.delay, longestLife))
			d := &delayedDoc{Due: due, Tie: fmt.Sprintf("%s%03d", tie, i), head: one.head, body: one.body}
			if e.putAnnouncing(d); one.delay <= announcedDelay {
				entries[at] = announcements.entry(d, rankDelayed, rising(due))
			}
			continue
		}
		next = max(next, counter.Last.Number/store.Buckets) + 1 + rand.Int64N(chances)
		row := &rowDoc{ID: rowID{next*store.Buckets + int64(one.message().Bucket()), one.tie()}, Before: counter.Last, head: one.head, body: one.body}
		counter.Last = row.ID
		queue := e.putAnnouncing(row).Name
		if before, has := lastRows[queue]; has { // the last of a bucket stands for all
			delete(entries, before)
		}
		lastRows[queue], entries[at] = at, announcements.entry(row, rankRow, tie)
	}
	for _, counter := range counters {
		e.put(counter)
	}
	t.announcer.announce(e, entries, len(e.write.Changes)+len(e.write.Foreign) < t.limits.Items)
	return nil
}

// writeBytes bounds the messages that the store itself puts into one write.
const writeBytes = 3 << 20

// MoveDue moves delayed messages that are due into the outbox; see [store.Outbox].
func (t *Transactions) MoveDue(ctx context.Context, limit int) (moved int, err error) {
	if limit < 1 {
		return 0, fmt.Errorf("move delayed messages: limit: %d is less than 1", limit)
	}
	for more := true; more && moved < limit; {
		var due []pending
		err = t.change(ctx, "move delayed messages", func(e *edit) error {
			var found []Item
			found, more, err = t.queues.Range(ctx, delayedQueue, Span{To: rising(e.at) + last, Limit: min(limit-moved, t.limits.Items/3)})
			docs, err := decodedAll[delayedDoc](found, err)
			due = nil
			for i, size := 0, 0; i < len(docs) && err == nil; i++ {
				if size += len(found[i].Value); size > writeBytes {
					more = true
					break
				}
				e.remove(docs[i])
				due = append(due, pending{head: docs[i].head, body: docs[i].body})
			}
			if err != nil {
				return err
			}
			return t.enqueue(ctx, e, due)
		})
		if err != nil || len(due) == 0 {
			break
		}
		moved += len(due)
		t.ring(due...)
	}
	return moved, err
}

// way returns the message that redrives a letter, or why there is none.
func (t *Transactions) way(order store.RedriveOrder, letter store.StoredLetter) (message store.Message, refusal error) {
	if letter.Unreadable != nil {
		return message, letter.Unreadable
	}
	if message, refusal = order.Message(letter, t.now().Sub(letter.LastAt)); refusal == nil {
		if refusal = message.Validate(t.limits.MessageBytes); refusal != nil {
			refusal = fmt.Errorf("%w; or run `%s`, and send it yourself", refusal, t.Command("dead", "release"))
		}
	}
	return message, refusal
}

// Redrive sends a letter's message again; see [store.Repairs].
func (t *Transactions) Redrive(ctx context.Context, order store.RedriveOrder) (kept time.Duration, err error) {
	if err := order.Validate(); err != nil {
		return 0, fmt.Errorf("redrive: %w", err)
	}
	err = t.change(ctx, "redrive", func(e *edit) error {
		r, err := e.repairOf(ctx, order.Letter)
		if err != nil {
			return err
		}
		letter, was, err := t.wholeLetter(ctx, r.letter)
		message, refusal := t.way(order, letter)
		err = cmp.Or(err, rules.MayRedrive(order, letter, r.known, r.intent.isMarked(e.at)), refusal)
		if kept = message.Delay; err != nil || order.Dry {
			return err
		}
		message.ID = cmp.Or(message.ID, dedup.RandomMessageID())
		p, err := t.pendingOf(message, was.Sealed)
		if err = cmp.Or(err, e.reissue(ctx, r)); err != nil {
			return err
		}
		e.removeLetter(r, order.Verb(), order.LetterOrder)
		e.then = append(e.then, func(context.Context) { t.ring(p) })
		return t.enqueue(ctx, e, []pending{p})
	})
	if err != nil {
		return 0, err
	}
	return kept, nil
}

// Forecast predicts what redriving each letter would do; see [store.Forecasting].
func (t *Transactions) Forecast(ctx context.Context, letters []store.StoredLetter) ([]store.Forecast, error) {
	return t.forecast(ctx, letters, func(d *letterDoc, forecast *store.Forecast) error {
		letter, _, err := t.wholeLetter(ctx, d)
		if errors.Is(err, store.ErrNoLetter) {
			forecast.Prospect = store.Gone
			return nil
		}
		message, refusal := t.way(store.RedriveOrder{}, letter)
		rules.Foresee(forecast, letter, message, refusal)
		return err
	})
}
