package memory

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// bucket is a bucket's position and lease. The cursor's relay, if not zero, owns it.
type bucket struct {
	cursor  store.Cursor
	until   time.Time
	savedAt time.Time
}

func (b *bucket) free(now time.Time) bool {
	return b.cursor.Relay == store.RelayID{} || b.until.Before(now)
}

// Lease renews what a relay holds and takes its share; see [store.Outbox].
func (s *Store) Lease(_ context.Context, request store.LeaseRequest) (lease store.Lease, err error) {
	if err := rules.CheckLease(request); err != nil {
		return lease, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox
	now := o.clock.now()
	o.relays[request.Relay] = now.Add(request.For)
	for _, cursor := range request.Idle {
		_ = o.save(cursor) // a lost bucket is left out of the result
	}
	lease = store.Lease{Origin: o.origin, Share: o.share(request.Relay, now)}
	lease.Unparked = slices.Clone(request.Unparked)
	for _, one := range o.parked {
		lease.Unparked = slices.DeleteFunc(lease.Unparked, func(bucket int) bool { return bucket == one.Bucket && !one.Released })
	}
	lease.Buckets = slices.Grow(lease.Buckets, lease.Share)
	held := 0
	for i := range o.buckets {
		b := &o.buckets[i]
		if b.cursor.Relay != request.Relay {
			continue
		}
		held++
		b.until = now.Add(request.For)
		if request.Fresh {
			b.cursor.Epoch++
		}
	}
	for i := range o.buckets {
		b := &o.buckets[i]
		if held < lease.Share && b.free(now) {
			held++
			b.until, b.cursor.Relay, b.cursor.Epoch = now.Add(request.For), request.Relay, b.cursor.Epoch+1
		}
		if b.cursor.Relay == request.Relay {
			lease.Buckets = append(lease.Buckets, store.LeasedBucket{Cursor: b.cursor, SavedAgo: now.Sub(b.savedAt)})
		}
	}
	return lease, nil
}

// share is how many buckets a relay should hold.
func (o *outbox) share(relay store.RelayID, now time.Time) int {
	var others []store.RelayID
	for one, until := range o.relays {
		if one != relay && until.After(now) {
			others = append(others, one)
		}
	}
	return rules.Share(relay, others)
}

// save writes a cursor under its lease.
func (o *outbox) save(cursor store.Cursor) error {
	b := &o.buckets[cursor.Bucket]
	if b.cursor.Relay != cursor.Relay || b.cursor.Epoch != cursor.Epoch {
		return fmt.Errorf("save cursor: %w", store.ErrLeaseLost)
	}
	if cursor.Ahead >= 0 {
		b.savedAt = o.clock.now()
	}
	b.cursor = cursor
	return nil
}

// Save stores a cursor; see [store.Outbox].
func (s *Store) Save(_ context.Context, cursor store.Cursor) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.save(cursor)
}

// SaveAndRead stores a cursor and reads the next page; see [store.Outbox].
func (s *Store) SaveAndRead(_ context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.outbox.save(cursor); err != nil {
		return store.Page{}, err
	}
	return s.outbox.page(cursor, limit), nil
}

// Release saves a cursor and gives its bucket back; see [store.Outbox].
func (s *Store) Release(_ context.Context, cursor store.Cursor) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.outbox.save(cursor); err != nil {
		return err
	}
	s.outbox.buckets[cursor.Bucket].cursor.Relay = store.RelayID{}
	return nil
}

// Leave releases a relay's buckets and unregisters it; see [store.Outbox].
func (s *Store) Leave(_ context.Context, relay store.RelayID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.outbox.buckets {
		if b := &s.outbox.buckets[i]; b.cursor.Relay == relay {
			b.cursor.Relay = store.RelayID{}
		}
	}
	delete(s.outbox.relays, relay)
	return nil
}
