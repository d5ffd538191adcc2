package items

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// looseDoc names parts that have no owner: not yet, or no more. If their process dies, erasure and the time limit of dead
// letters find them by it.
//
// Invariant: the write that stores their owner removes it, and fails if it has changed.
type looseDoc struct {
	stored
	Group   int
	Content content
	At      time.Time
}

func (d *looseDoc) key() Key         { return Key{Group: d.Group, Name: "z" + hexOf(d.Content.ID)} }
func (d *looseDoc) entries() []Entry { return []Entry{looseParts.entry(d, falling(d.At))} }

func (d *looseDoc) fields(c *codec) {
	number(c, &d.Group)
	d.Content.fields(c)
	c.times(&d.At)
}

// announce comes before parts are written ahead of their owner.
func (e *edit) announce(ctx context.Context, group int, v content) error {
	d := &looseDoc{Group: group, Content: v, At: e.at}
	item := itemOf(d)
	d.stored = stored{revision: item.Revision, was: item.Entries}
	e.ahead = append(e.ahead, d)
	e.remove(d)
	return e.table.Write(ctx, Write{Changes: []Change{{Item: item}}})
}

// tidy deletes parts that will have no owner.
func (s *Store) tidy(ctx context.Context, all ...*looseDoc) {
	for _, d := range all {
		ctx, cancel := toTheEnd(ctx)
		_ = s.deleteLoose(ctx, d) // what is left stays listed
		cancel()
	}
}

func (s *Store) deleteLoose(ctx context.Context, d *looseDoc) error {
	for _, key := range d.Content.keys(d.Group) {
		if err := s.table.Write(ctx, Write{Changes: []Change{Setting(Item{Key: key})}, Hasty: true}); err != nil {
			return err
		}
	}
	_, err := removeDoc[looseDoc](ctx, s, "delete loose parts", d.key())
	return err
}

var errLoose = errors.New("it is a piece of a dead letter, and may be incomplete or encrypted")

// showLoose shows the bytes that are there. They may be a person's although no identifier is in them.
func (s *Store) showLoose(ctx context.Context, d *looseDoc, see func(piece)) error {
	var value []byte
	for _, key := range d.Content.keys(d.Group) {
		found, err := s.table.Get(ctx, key)
		if err != nil {
			return err
		}
		value = append(value, found[0].Value...)
	}
	p := pieceOf("loose part", dedup.ClaimID(d.Content.ID).String(), d.key(), "")
	p.Add("payload", string(value))
	p.Unreadable = errLoose
	see(p)
	return nil
}

// eraseLoose first changes the doc, so that a process which is still writing the parts starts over.
func (s *Store) eraseLoose(ctx context.Context, key Key, _ store.ErasureOrder) (bool, error) {
	var d *looseDoc
	err := s.change(ctx, "erase loose parts", func(e *edit) (err error) {
		if d, err = load[looseDoc](ctx, e, key); d != nil {
			e.put(d)
		}
		return err
	})
	if d == nil || err != nil {
		return false, err
	}
	return true, s.deleteLoose(ctx, d)
}

func (s *Store) expireLoose(ctx context.Context, order store.ExpiryOrder, before time.Time, done *store.Swept) error {
	return expire(ctx, s, looseParts, olderThan("", before), order, done, func(d *looseDoc) (bool, error) {
		if order.Dry {
			return true, nil
		}
		return s.eraseLoose(ctx, d.key(), store.ErasureOrder{})
	})
}
