package memory

import (
	"cmp"
	"context"
	"slices"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Park stores messages that can't be published now; see [store.Outbox].
func (s *Store) Park(_ context.Context, cursor store.Cursor, parked []store.Parked) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox
	if err := o.save(cursor); err != nil {
		return err
	}
	for _, one := range parked {
		if o.parked[one.Number] == nil {
			o.parked[one.Number] = &store.ParkedMessage{Parked: one, Bucket: cursor.Bucket, ParkedAt: o.clock.now()}
			o.retryAt[one.Number] = o.clock.now().Add(one.Wait)
		}
	}
	return nil
}

// sorted are the parked messages by number.
func (o *outbox) sorted() []*store.ParkedMessage {
	all := make([]*store.ParkedMessage, 0, len(o.parked))
	for _, one := range o.parked {
		all = append(all, one)
	}
	slices.SortFunc(all, func(a, b *store.ParkedMessage) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// Parked returns a bucket's blocked keys and due messages; see [store.Outbox].
func (s *Store) Parked(_ context.Context, bucket, limit int) (store.Holdup, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.holdup(bucket, store.Limit{Messages: limit}, nil, false), nil
}

// ReadHoldup is like Parked, with several messages per key; see [store.HoldupReader].
func (s *Store) ReadHoldup(_ context.Context, bucket int, limit store.Limit, except []string) (store.Holdup, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.holdup(bucket, limit, except, true), nil
}

func (o *outbox) holdup(bucket int, limit store.Limit, except []string, runs bool) store.Holdup {
	held := rules.Holdup{Limit: limit, Except: except, Runs: runs}
	for _, one := range o.sorted() {
		if one.Bucket == bucket && !one.Released {
			parked := one.Parked
			parked.Wait = o.retryAt[one.Number].Sub(o.clock.now())
			held.See(parked, len(one.Payload))
		}
	}
	return held.Holdup
}

// Settle records the outcomes of parked messages; see [store.Outbox].
func (s *Store) Settle(_ context.Context, cursor store.Cursor, outcomes []store.Outcome) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox
	if err := o.save(cursor); err != nil {
		return err
	}
	for _, outcome := range outcomes {
		one := o.parked[outcome.Number]
		switch {
		case one == nil:
		case outcome.Published:
			o.forget(outcome.Number)
		default:
			one.Attempts, one.Error, one.Dead, one.Released = outcome.Attempts, outcome.Error, outcome.Dead, outcome.Released
			o.retryAt[one.Number] = o.clock.now().Add(outcome.Wait)
		}
	}
	return nil
}

func (o *outbox) forget(number int64) {
	delete(o.parked, number)
	delete(o.retryAt, number)
}
