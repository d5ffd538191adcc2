package items

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Sweep deletes nothing, since the server deletes what has expired; see [store.Sweeping]. So a sweeper's Outage and
// Tombstones don't count: the store's Grace stands for both.
func (*Store) Sweep(_ context.Context, order store.SweepOrder) (store.Swept, error) {
	return store.Swept{Done: true}, failed("sweep", order.Validate())
}

// expiredAtOnce is how many letters or entries a chunk has.
const expiredAtOnce = 1000

// Expire deletes the next chunk of old letters or entries of the trail; see [store.Expiring]. Published messages are gone
// already.
func (s *Store) Expire(ctx context.Context, order store.ExpiryOrder) (done store.Expired, err error) {
	if err := order.Validate(); err != nil {
		return done, fmt.Errorf("expire: %w", err)
	}
	err = s.do(ctx, "expire", func() (err error) {
		before := rules.Earliest(order.Clock, s.now()).Add(-order.After)
		switch order.Part {
		case store.SweepLetters:
			err = errors.Join(s.expireLetters(ctx, order, before, &done.Swept), s.expireLoose(ctx, order, before, &done.Swept))
		case store.SweepAudit:
			err = s.expireEntries(ctx, order, before, &done.Swept)
		}
		done.Done, done.Next = err == nil && hasRoom(order, done.Swept), max(order.After, time.Minute)
		return err
	})
	return done, err
}

func hasRoom(order store.ExpiryOrder, done store.Swept) bool {
	return order.Dry || done.Removed < expiredAtOnce
}

// olderThan selects from a list by falling times.
func olderThan(rank string, before time.Time) Span {
	return Span{From: rank + falling(before) + last, To: rank + last, Limit: readAtOnce}
}

// expire counts the docs of a span that remove has taken, until the chunk is full.
func expire[D any, P docOf[D]](ctx context.Context, s *Store, list List, span Span, order store.ExpiryOrder, done *store.Swept, remove func(P) (bool, error)) (err error) {
	read := visit[D](ctx, s, list, span, func(d P) bool {
		var removed bool
		if removed, err = remove(d); removed && err == nil {
			done.Removed++
		}
		return err == nil && hasRoom(order, *done)
	})
	return errors.Join(read, err)
}

func (s *Store) expireLetters(ctx context.Context, order store.ExpiryOrder, before time.Time, done *store.Swept) error {
	ranks, err := s.ranks(ctx, "")
	for i := 0; i < len(ranks) && err == nil && hasRoom(order, *done); i++ {
		err = expire(ctx, s, lettersByConsumer, olderThan(ranks[i], before), order, done, func(d *letterDoc) (bool, error) {
			of, err := get[intent](ctx, s, s.intentKey(d.ClaimID))
			if stays := of != nil && of.Record != nil && of.Record.Failure == dedup.ClassIndeterminate; err != nil || stays || order.Dry {
				return !stays, err
			}
			drop := order.Drop()
			drop.Letter, drop.Until = d.ID, d.LastAt
			if err = s.DropLetter(ctx, drop); errors.Is(err, store.ErrNoLetter) || errors.Is(err, store.ErrChanged) {
				return false, nil
			}
			return true, err
		})
	}
	return err
}

// expireEntries keeps a drop as long as the claims of its time.
func (s *Store) expireEntries(ctx context.Context, order store.ExpiryOrder, before time.Time, done *store.Swept) error {
	return expire(ctx, s, trailByTime, olderThan("", before), order, done, func(d *trailDoc) (bool, error) {
		if d.isDrop() {
			if of, err := s.findConsumer(ctx, store.Consumer{Name: d.Consumer}); err != nil || !d.At.Before(of.Forgotten) {
				return false, err
			}
		}
		if order.Dry {
			return true, nil
		}
		return removeDoc[trailDoc](ctx, s, "expire entry", d.key())
	})
}

// removeDoc deletes an item that has no parts, and reports whether it was there.
func removeDoc[D any, P docOf[D]](ctx context.Context, s *Store, doing string, key Key) (removed bool, err error) {
	err = s.change(ctx, doing, func(e *edit) error {
		d, err := load[D, P](ctx, e, key)
		if removed = d != nil; removed {
			e.remove(d)
		}
		return err
	})
	return removed, err
}
