package outbox

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/store"
)

// visitor publishes once, on a store that charges for each request. It borrows the buckets that have messages, empties them
// with the workers of any relay, and leaves.
type visitor struct {
	*Relay
	to       *broker
	by       *curfew
	surveyed bool
	ends     metered.Ends
	// seen is what the workers of each bucket know of failed messages.
	seen [store.Buckets]map[int64]suspect
	// awaited are the buckets that it waits for if another relay holds them. It asks for offered ones only once.
	awaited, offered, tried metered.Buckets
}

// visit publishes what is committed by now. Its only error wraps [ErrClosed].
func (r *Relay) visit(ctx context.Context, by *curfew, thorough bool) error {
	ctx, cancel := context.WithTimeout(ctx, by.limit(waiting, r.config.ShutdownGrace))
	defer cancel()
	v := &visitor{Relay: r, to: newBroker(), by: by}
	v.to.topics.watchAll()
	for pause := drainEvery; ; pause = min(2*pause, longestRest) {
		switch err := v.step(ctx, thorough); {
		case errors.Is(err, ErrClosed):
			return fmt.Errorf("relay: %w", err)
		case err == nil && v.awaited == 0:
			return nil
		case err != nil && ctx.Err() == nil:
			r.tell(ctx, Event{Kind: EventFailed, Bucket: -1, Err: err})
			r.logFailed(ctx, &v.to.voice.database, err)
		}
		if !deadline.Sleep(ctx, pause) {
			r.warnOfRest(ctx)
			return nil
		}
	}
}

// step publishes what no other relay holds.
func (v *visitor) step(ctx context.Context, thorough bool) (err error) {
	if !v.surveyed {
		err = v.survey(ctx, thorough)
	} else if v.awaited, err = v.metered.Unpublished(ctx, v.awaited, &v.ends); v.awaited|v.offered == 0 {
		return err
	}
	if err == nil {
		err = v.borrow(ctx, v.awaited|v.offered)
	}
	if err == nil && v.offered != 0 && ctx.Err() == nil {
		err = v.borrow(ctx, v.offered)
	}
	return err
}

// survey moves the delayed messages that are due, for up to a third of its time, and finds the buckets.
func (v *visitor) survey(ctx context.Context, thorough bool) error {
	const movedAtOnce = 100
	end, _ := ctx.Deadline()
	until := time.Now().Add(time.Until(end) / 3)
	found, err := v.metered.Survey(ctx, thorough)
	for more := true; more && found.Due && err == nil; more = time.Now().Before(until) {
		if _, err = v.store.MoveDue(ctx, movedAtOnce); err == nil {
			found, err = v.metered.Survey(ctx, false)
		}
	}
	if err == nil {
		v.surveyed, v.awaited, v.offered = true, found.Known, found.Announced
	}
	return err
}

// borrow is one session, under an ID of its own.
func (v *visitor) borrow(ctx context.Context, wanted metered.Buckets) error {
	s := &session{
		Relay: v.Relay, broker: v.to, began: time.Now(), store: bounded{Outbox: v.store, holdups: v.holdups, limit: v.config.LeaseFor}, buckets: make(map[int]*worker),
	}
	_, _ = rand.Read(s.id[:]) // never fails
	lease, due, err := v.metered.Borrow(ctx, store.LeaseRequest{Relay: s.id, For: v.config.LeaseFor, Fresh: true}, wanted)
	if err == nil {
		v.tried |= wanted
		if v.offered = due &^ v.tried; len(lease.Buckets) == 0 {
			return nil
		}
		err = v.publish(ctx, s, lease)
	}
	return errors.Join(err, s.leave(ctx, v.by))
}

// publish returns when all workers have. When ctx ends, they finish their pages.
func (v *visitor) publish(ctx context.Context, s *session, lease store.Lease) error {
	working, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(errEnded)
	var failures [store.Buckets]error
	var trying sync.WaitGroup
	trying.Add(len(lease.Buckets))
	for _, leased := range lease.Buckets {
		one := newWorker(s, leased, lease.Origin, s.began)
		one.keepUntil(s.began.Add(s.config.LeaseFor))
		one.parked.rests.Store(slices.Contains(lease.Unparked, one.bucket))
		if v.seen[one.bucket] == nil {
			v.seen[one.bucket] = one.blame.seen
		}
		one.blame.seen, one.undecided = v.seen[one.bucket], make(map[int64]store.Parked)
		s.buckets[one.bucket], v.awaited = one, v.awaited|1<<one.bucket
		s.tell(ctx, Event{Kind: EventLeased, Bucket: one.bucket})
		s.workers.Go(func() {
			failures[one.bucket] = one.run(working, func(ctx context.Context) error { return one.publishBorrowed(ctx, &trying) })
		})
	}
	var helpers sync.WaitGroup
	helpers.Go(func() { s.keepBorrowed(working) })
	helpers.Go(func() {
		select {
		case <-working.Done():
		case <-ctx.Done():
			s.finishPages(v.by)
			end(errEnded)
		}
	})
	s.workers.Wait()
	end(errEnded)
	helpers.Wait()
	for bucket, one := range s.buckets {
		event := Event{Kind: EventReleased, Bucket: bucket}
		switch err := failures[bucket]; {
		case errors.Is(err, store.ErrLeaseLost):
			event.Kind, event.Err, failures[bucket] = EventFenced, err, nil
		case err == nil && one.cursor.Between():
			v.awaited &^= 1 << bucket
			v.metered.Emptied(1<<bucket, s.began)
		}
		s.tell(ctx, event)
	}
	return errors.Join(failures[:]...)
}

// keepBorrowed renews the leases until ctx ends. A worker whose lease is not renewed stops by itself.
func (s *session) keepBorrowed(ctx context.Context) {
	for deadline.Sleep(ctx, s.config.LeaseFor/renewals) {
		sent := time.Now()
		lease, _, err := s.metered.Borrow(ctx, store.LeaseRequest{Relay: s.id, For: s.config.LeaseFor}, metered.All)
		for i := 0; i < len(lease.Buckets) && err == nil; i++ {
			s.buckets[lease.Buckets[i].Cursor.Bucket].keepUntil(sent.Add(s.config.LeaseFor))
		}
	}
}
