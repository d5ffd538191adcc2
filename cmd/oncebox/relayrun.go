package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/outbox"
)

// relaying publishes what was in the outbox at its start.
type relaying struct {
	*session
	patience  time.Duration
	start     time.Time // by the clock of the database
	published atomic.Int64
	telling   sync.Mutex // serializes output
}

// publish runs a relay until the initial backlog is published or progress stops.
func (r *relaying) publish(ctx context.Context, to outbox.Sink) error {
	relay, err := outbox.NewRelay(r.store, to, outbox.RelayConfig{OnEvent: r.hear})
	if err != nil {
		return err
	}
	left, err := r.look(ctx, backlog{})
	if err != nil || left.gone() {
		return err
	}
	running, stop := context.WithCancel(ctx)
	var ended error
	var group sync.WaitGroup
	group.Go(func() {
		defer stop()
		ended = relay.Run(running)
	})
	err = r.watch(running, left)
	stop()
	group.Wait()
	switch {
	case ended != nil:
		return ended
	case ctx.Err() != nil:
		return found("interrupted; run it again to go on")
	}
	return err
}

// hear counts published messages, and prints failures and recoveries.
func (r *relaying) hear(_ context.Context, event outbox.Event) {
	switch event.Kind {
	case outbox.EventPublished:
		r.published.Add(int64(event.Count))
	case outbox.EventOutage, outbox.EventFailed:
		r.tell("waits: %v", event.Err)
	case outbox.EventRecovered:
		r.tell("goes on")
	}
}

func (r *relaying) tell(format string, args ...any) {
	r.telling.Lock()
	defer r.telling.Unlock()
	r.note(format, args...)
}

// backlog is what remains of the messages stored before the start.
type backlog struct {
	published int64 // meanwhile
	overdue   int64 // delayed messages that should have left
	buckets   int
	oldest    time.Time
	parked    int64
}

func (b backlog) gone() bool { return b.overdue == 0 && b.buckets == 0 && b.parked == 0 }

// less reports whether any relay has made progress between than and b. Other messages overtake parked ones, so
// publishing those is no progress for a backlog that is only parked.
func (b backlog) less(than backlog) bool {
	const jitter = time.Second // a message's age and the time are not read at once
	return b.overdue < than.overdue || b.buckets < than.buckets || b.parked < than.parked ||
		b.buckets > 0 && (b.published > than.published || b.oldest.Sub(than.oldest) > jitter)
}

const countOverdue = `
SELECT count(*), oncebox.clock()
FROM oncebox.outbox_delayed
WHERE due_at <= $1`

// look returns the remaining backlog; before is the previous result. A relay appends delayed messages again when they
// are due, so r.start advances until all overdue ones have been appended.
func (r *relaying) look(ctx context.Context, before backlog) (left backlog, err error) {
	left.published = r.published.Load()
	var now time.Time
	if err := r.pool.QueryRow(ctx, r.in(countOverdue), r.start).Scan(&left.overdue, &now); err != nil {
		return left, err
	}
	if left.overdue+before.overdue > 0 {
		r.start = now
	}
	state, err := r.store.State(ctx)
	if err != nil {
		return left, err
	}
	for _, one := range state.Buckets {
		if at := now.Add(-one.Oldest); one.Oldest > 0 && !at.After(r.start) {
			left.buckets++
			if left.oldest.IsZero() || at.Before(left.oldest) {
				left.oldest = at
			}
		}
	}
	left.parked, _, err = r.heldUp(ctx, storedUntil, r.start)
	return left, err
}

// watch returns when the backlog is gone, ctx ends or progress stops. A lack of progress is an error unless only
// parked messages remain.
func (r *relaying) watch(ctx context.Context, left backlog) error {
	const often = 200 * time.Millisecond
	next := time.NewTicker(often)
	defer next.Stop()
	least, moved, told, said := left, time.Now(), time.Now(), int64(0)
	for !left.gone() {
		select {
		case <-next.C:
		case <-ctx.Done():
			return nil
		}
		now, err := r.look(ctx, left)
		if err == nil { // else the relay waits for its database, and says so
			left = now
		}
		if left.less(least) {
			least, moved = left, time.Now()
		}
		if time.Since(moved) > r.patience {
			if left.buckets+int(left.overdue) > 0 {
				return fmt.Errorf("nothing has got through for %v", r.patience)
			}
			return nil
		}
		if time.Since(told) >= time.Second && left.published > said {
			told, said = time.Now(), left.published
			r.tell("%d published", left.published)
		}
	}
	return nil
}
