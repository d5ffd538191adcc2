package memory

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// ListParked returns parked messages; see [store.Operator].
func (s *Store) ListParked(_ context.Context, after int64, limit int, dead bool) ([]store.ParkedMessage, error) {
	if err := rules.CheckLimit("list parked messages", limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var listed []store.ParkedMessage
	for _, one := range s.outbox.sorted() {
		if one.Number > after && len(listed) < limit && (one.Dead || !dead) {
			found := *one
			found.Wait = max(0, s.outbox.retryAt[one.Number].Sub(s.clock.now()))
			listed = append(listed, found)
		}
	}
	return listed, nil
}

// order runs a verb on a parked message and records it.
func (s *Store) order(verb string, order store.Order, detail string, run func(*store.ParkedMessage) bool) error {
	if err := order.Validate(); err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.outbox.parked[order.Number]
	if one == nil || order.Expect != "" && one.State() != order.Expect || !run(one) {
		return fmt.Errorf("%s: %w", verb, store.ErrNotParked)
	}
	s.noteParked(one, verb, order, detail)
	return nil
}

// RetryParked makes a message due; see [store.Operator].
func (s *Store) RetryParked(_ context.Context, order store.Order) error {
	return s.order("retry", order, "", func(one *store.ParkedMessage) bool {
		one.Attempts, one.Dead, one.Released = 0, false, false
		s.outbox.retryAt[one.Number] = s.clock.now()
		return true
	})
}

// SkipParked unblocks the key of a dead message; see [store.Operator].
func (s *Store) SkipParked(_ context.Context, order store.Order) error {
	return s.order("skip", order, "", func(one *store.ParkedMessage) bool {
		able := one.Dead && !one.Released
		one.Released = one.Released || able
		return able
	})
}

// DropParked removes a message; see [store.Operator].
func (s *Store) DropParked(_ context.Context, order store.Order) error {
	return s.order("drop", order, "", func(one *store.ParkedMessage) bool {
		s.outbox.forget(one.Number)
		return true
	})
}

// EditHeaders changes headers; see [store.Operator].
func (s *Store) EditHeaders(_ context.Context, order store.Order, set map[string]string, unset []string) error {
	detail, err := rules.EditDetail(set, unset)
	if err != nil {
		return err
	}
	return s.order("edit headers", order, detail, func(one *store.ParkedMessage) bool {
		one.Headers = rules.Edited(one.Headers, set, unset)
		return true
	})
}

// ResetOutbox has nothing to do: the cursors are valid in a clone too; see [store.Operator].
func (s *Store) ResetOutbox(context.Context, store.Order) error { return nil }

// State returns a summary of the outbox; see [store.Operator].
func (s *Store) State(context.Context) (state store.OutboxState, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, now := s.outbox, s.clock.now()
	for i := range o.buckets {
		b := &o.buckets[i]
		one := store.BucketState{Bucket: i, Owned: !b.free(now), Epoch: b.cursor.Epoch, SavedAgo: now.Sub(b.savedAt)}
		for _, message := range o.messages {
			if message.Bucket() == i && !o.isPublished(message) {
				one.Oldest = max(now.Sub(message.At), time.Nanosecond) // zero would mean that nothing waits
				break
			}
		}
		state.Buckets = append(state.Buckets, one)
	}
	for _, one := range o.parked {
		if one.Dead {
			state.Dead++
		} else {
			state.Parked++
		}
	}
	for _, until := range o.relays {
		if until.After(now) {
			state.Relays++
		}
	}
	state.Delayed = int64(len(o.delayed))
	return state, nil
}

// CountParkedUntil counts the messages that have been parked for a while; see [store.ParkedCounter].
func (s *Store) CountParkedUntil(_ context.Context, until time.Time) (count int64, since time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	retried := make(rules.Retried)
	for _, one := range s.outbox.sorted() {
		if retried.See(one.Parked) && !one.ParkedAt.After(until) {
			count, since = count+1, rules.Earliest(since, one.ParkedAt)
		}
	}
	return count, since, nil
}
