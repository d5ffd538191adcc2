package items

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/clock"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// The server deletes a claim when its life is over: the consumer's retention and the grace, from when it has ended.
//
// Invariant: before a claim gets a life, its consumer's item says that this life is in use at that time. So the item alone
// tells up to when claims may be gone, whichever processes have run with whichever settings.

const (
	// usedFor is for how long ahead a life is declared. It is declared again when half of that is over.
	usedFor = 2 * time.Hour
	// margin keeps an item beyond its life, since a process's clock may be behind the server's.
	margin = time.Minute
	// trustedFor is how long a process relies on what it has read of a consumer.
	trustedFor = time.Second
)

type consumerDoc struct {
	stored
	rules.Consumer
	Lives []life
}

// life is a length that claims are given until a time.
type life struct {
	Length time.Duration
	Until  time.Time
}

func consumerKey(of store.Consumer) Key {
	return Key{Name: "c" + hexOf(digest(of.Name, fmt.Sprint(of.Shadow)))}
}

func (d *consumerDoc) key() Key         { return consumerKey(d.Consumer.Consumer) }
func (d *consumerDoc) entries() []Entry { return []Entry{allConsumers.entry(d)} }

func (d *consumerDoc) fields(c *codec) {
	c.consumer(&d.Consumer.Consumer)
	c.times(&d.Since, &d.Forgotten, &d.Distrusted)
	each(c, &d.Lives, func(one *life, c *codec) {
		number(c, &one.Length)
		c.times(&one.Until)
	})
}

// at returns the consumer with the time up to which its claims may be gone by now.
func (d *consumerDoc) at(now time.Time) rules.Consumer {
	then := d.Consumer
	for _, one := range d.Lives {
		if gone := rules.Earliest(now.Add(-one.Length), one.Until); gone.After(d.Since) {
			then.Forgotten = rules.Latest(then.Forgotten, gone)
		}
	}
	return then
}

func (d *consumerDoc) declares(length time.Duration, now time.Time) bool {
	return slices.ContainsFunc(d.Lives, func(one life) bool { return one.Length == length && one.Until.After(now.Add(usedFor/2)) })
}

func (d *consumerDoc) declare(length time.Duration, now time.Time) {
	d.Forgotten = d.at(now).Forgotten
	d.Lives = slices.DeleteFunc(d.Lives, func(one life) bool { return one.Length == length || one.Until.Before(now.Add(-one.Length)) })
	d.Lives = append(d.Lives, life{length, now.Add(usedFor)})
}

// known is a consumer as this process has read it; nil if there was none.
type known struct {
	*consumerDoc
	asked, answered time.Time // by this machine's clock
}

func (s *Store) lastKnown(consumer store.Consumer) known {
	found, _ := s.consumers.Load(rules.NameOf(consumer))
	last, _ := found.(known)
	return last
}

// distrustedAfterLoss is for how long after a loss nothing runs that does not show its age, such as a client's retry. An operator can prolong that.
const distrustedAfterLoss = time.Hour

// learn keeps a reading, and returns it. A consumer's item never expires, so the table has lost it if it is gone, or was made again.
// Such a reading counts only once the claims are distrusted.
func (s *Store) learn(ctx context.Context, consumer store.Consumer, now known) (_ known, err error) {
	before := s.lastKnown(consumer)
	isLost := before.consumerDoc != nil && !now.asked.Before(before.answered) && // readings can overtake each other
		(now.consumerDoc == nil || now.Since.UnixMicro() != before.Since.UnixMicro() && now.Distrusted.IsZero())
	if isLost && !s.config.MayForget && !consumer.Shadow {
		now.consumerDoc, err = s.distrust(ctx, store.DistrustOrder{
			Consumer: consumer.Name, For: distrustedAfterLoss, Lost: true, Who: "oncebox", Why: "the server has lost its claims",
		})
		if err != nil {
			return before, err
		}
	}
	now.answered = time.Now()
	s.consumers.Store(rules.NameOf(consumer), now)
	if isLost && s.config.OnLoss != nil {
		s.config.OnLoss(ctx, consumer.Name)
	}
	return now, nil
}

// register declares the life of a consumer's claims, and returns it.
func (s *Store) register(ctx context.Context, consumer store.Consumer) (length time.Duration, err error) {
	length = min(consumer.Retention, longestLife) + min(s.config.Grace, longestLife)
	return length, s.declare(ctx, consumer, length)
}

// longestLife keeps sums and ranks from overflowing.
const longestLife = 100 * 365 * 24 * time.Hour

func (s *Store) declare(ctx context.Context, consumer store.Consumer, length time.Duration) error {
	holds := func(d *consumerDoc) bool {
		return d != nil && d.Retention >= consumer.Retention && d.declares(length, s.now())
	}
	if !s.config.Clock.IsStale() && holds(s.lastKnown(consumer).consumerDoc) {
		return nil
	}
	var d *consumerDoc
	asked := time.Now()
	err := s.change(ctx, "register consumer", func(e *edit) (err error) {
		if d, err = load[consumerDoc](ctx, e, consumerKey(consumer)); err != nil || holds(d) {
			return err
		}
		if d == nil {
			d = &consumerDoc{Consumer: rules.Consumer{Consumer: consumer, Since: e.at}}
		}
		d.Retention = max(d.Retention, consumer.Retention)
		d.declare(length, e.at)
		e.put(d)
		return nil
	})
	if err == nil {
		_, err = s.learn(ctx, consumer, known{consumerDoc: d, asked: asked})
	}
	return err
}

// registerFor is register for an operator, whose own grace does not count: it declares the life that the consumer has
// declared last, or the retention if that is longer.
func (s *Store) registerFor(ctx context.Context, consumer store.Consumer, retention time.Duration) (length time.Duration, err error) {
	d, err := get[consumerDoc](ctx, s, consumerKey(consumer))
	switch {
	case err != nil:
		return 0, err
	case d == nil, len(d.Lives) == 0:
		consumer.Retention = max(consumer.Retention, retention)
		return s.register(ctx, consumer)
	}
	length = max(d.Lives[len(d.Lives)-1].Length, min(retention, longestLife))
	return length, s.declare(ctx, consumer, length)
}

func (s *Store) findConsumer(ctx context.Context, consumer store.Consumer) (found rules.Consumer, err error) {
	err = s.do(ctx, "read cutoff", func() (err error) {
		last := s.lastKnown(consumer)
		if clock.HasPassed(last.asked, trustedFor) {
			last.asked = time.Now()
			if last.consumerDoc, err = get[consumerDoc](ctx, s, consumerKey(consumer)); err != nil {
				return err
			}
			if last, err = s.learn(ctx, consumer, last); err != nil {
				return err
			}
		}
		if last.consumerDoc != nil {
			found = last.at(s.now())
		}
		return nil
	})
	return found, err
}

// Forgotten returns the time up to which the consumer's claims may have expired; see [store.Forgetting].
func (s *Store) Forgotten(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	found, err := s.findConsumer(ctx, consumer)
	return found.Cutoff(), err
}

// Distrusted returns the time up to which the consumer's claims are distrusted; see [store.Distrusting].
func (s *Store) Distrusted(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	found, err := s.findConsumer(ctx, consumer)
	return found.Distrusted, err
}

// Distrust records that claims may be missing; see [store.Repairs]. It returns after a second, when every process knows.
func (s *Store) Distrust(ctx context.Context, order store.DistrustOrder) error {
	const doing = "distrust claims"
	if err := rules.CheckAuthor(doing, order.Who, order.Why); err != nil {
		return err
	}
	if _, err := s.distrust(ctx, order); err != nil {
		return err
	}
	deadline.Sleep(ctx, trustedFor)
	return failed(doing, ctx.Err())
}

func (s *Store) distrust(ctx context.Context, order store.DistrustOrder) (d *consumerDoc, err error) {
	err = s.change(ctx, "distrust claims", func(e *edit) (err error) {
		if d, err = load[consumerDoc](ctx, e, consumerKey(store.Consumer{Name: order.Consumer})); err != nil {
			return err
		}
		if d == nil && !order.Lost {
			return store.ErrNoConsumer
		}
		d = cmp.Or(d, &consumerDoc{Consumer: rules.Consumer{Consumer: store.Consumer{Name: order.Consumer}, Since: e.at}})
		d.Distrusted = rules.Latest(d.Distrusted, rules.Earliest(order.Until, e.at).Add(order.For))
		e.put(d)
		e.note(store.TrailEntry{About: store.AboutClaim, Consumer: order.Consumer, Verb: store.VerbDistrust, Who: order.Who, Why: order.Why})
		return nil
	})
	return d, err
}

// ranks returns the span of each consumer in a list by consumers, or of the named one.
func (s *Store) ranks(ctx context.Context, consumer string) ([]string, error) {
	if consumer != "" {
		return []string{rankOf(consumer)}, nil
	}
	docs, err := all[consumerDoc](ctx, s, allConsumers, under(""))
	return slices.Compact(slices.Sorted(slices.Values(rules.Mapped(docs, func(d *consumerDoc) string { return rankOf(d.Name) })))), err
}
