package servicestate

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

const (
	// cutEvery is how often a busy process saves. It divides a minute, so that no batch lies in two.
	cutEvery = 10 * time.Second
	// SavedWithin is how long a count takes to reach a store that answers at once.
	SavedWithin = cutEvery * 3 / 2
	// saveTimeout bounds a save, and lastTimeout that of a process which stops.
	saveTimeout, lastTimeout = 5 * time.Second, time.Second
	// mostConflicts bounds the tries of a save. The counts then wait for the next.
	mostConflicts = 3
)

// TrafficCounter counts in memory for one process. A message costs it one atomic addition, and an idle process no statement.
type TrafficCounter struct {
	due chan struct{} // has a value if there is something to save

	mu      sync.Mutex // guards tallies
	tallies map[string]*Tally
}

// NewTrafficCounter returns a counter that saves nothing until [TrafficCounter.Keep] runs.
func NewTrafficCounter() *TrafficCounter {
	return &TrafficCounter{due: make(chan struct{}, 1), tallies: make(map[string]*Tally)}
}

// Tally counts under one name. It is safe for concurrent use.
type Tally struct {
	of                          *TrafficCounter
	handled, duplicates, failed atomic.Int64
}

// Of returns the tally of a consumer, or of the [TrafficOutbox].
func (c *TrafficCounter) Of(name string) *Tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tallies[name] == nil {
		c.tallies[name] = &Tally{of: c}
	}
	return c.tallies[name]
}

// Add counts deliveries.
func (t *Tally) Add(more Counts) {
	t.add(&t.handled, more.Handled)
	t.add(&t.duplicates, more.Duplicates)
	t.add(&t.failed, more.Failed)
}

func (t *Tally) add(to *atomic.Int64, count int64) {
	if count > 0 && to.Add(count) == count {
		t.of.wake()
	}
}

func (c *TrafficCounter) wake() {
	select {
	case c.due <- struct{}{}:
	default:
	}
}

// batch is what was counted around a time of the process's clock.
type batch struct {
	at     time.Time
	counts map[string]Counts
}

// cut appends all that was counted since the last cut, if there is any.
func (c *TrafficCounter) cut(unsaved []batch, at time.Time) []batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := batch{at, make(map[string]Counts)}
	for name, one := range c.tallies {
		if counts := (Counts{one.handled.Swap(0), one.duplicates.Swap(0), one.failed.Swap(0)}); counts != (Counts{}) {
			next.counts[name] = counts
		}
	}
	if len(next.counts) > 0 {
		unsaved = append(unsaved, next)
	}
	return slices.DeleteFunc(unsaved, func(one batch) bool { return at.Sub(one.at) > TrafficMinutes*time.Minute })
}

// Keep saves the counts until ctx ends, and then once more. It keeps them through an outage of the store, and does nothing
// on a store without contracts.
func (c *TrafficCounter) Keep(ctx context.Context, st *roles.Store, logger *slog.Logger) {
	if st.Contracts == nil || st.Clock == nil {
		return
	}
	var unsaved []batch
	for c.awaitCut(ctx) {
		unsaved = c.cut(unsaved, time.Now().Add(-cutEvery/2))
		if !deadline.Sleep(ctx, rand.N(cutEvery/2)) { // all processes cut at the same time
			break
		}
		if unsaved = saveCounts(ctx, st, logger, unsaved, saveTimeout); len(unsaved) > 0 {
			c.wake()
		}
	}
	saveCounts(context.WithoutCancel(ctx), st, logger, c.cut(unsaved, time.Now()), lastTimeout) // or a deployment would leave a dent
}

// awaitCut waits for a count, and then for the end of its batch. It reports false if ctx has ended.
func (c *TrafficCounter) awaitCut(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-c.due:
		return deadline.Sleep(ctx, time.Until(time.Now().Truncate(cutEvery).Add(cutEvery)))
	}
}

// saveCounts returns the batches that are left for the next time. A write that has failed may have committed, so its batches are not left.
func saveCounts(ctx context.Context, st *roles.Store, logger *slog.Logger, batches []batch, timeout time.Duration) (left []batch) {
	if len(batches) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for range mostConflicts {
		before, revision, err := trafficRecord.Read(ctx, st)
		var now time.Time
		if err == nil { // after the record, so that it is not before its minute
			now, err = st.Clock.Now(ctx)
		}
		if err == nil {
			err = trafficRecord.Save(ctx, st, before.with(batches, now, time.Until(now)), revision)
		} else if !IsUnprepared(err) {
			return batches
		}
		if errors.Is(err, store.ErrConflict) {
			continue
		}
		if err != nil { // the parts that work on the database log its outages
			logger.DebugContext(ctx, "service can't save its counts for the console", "error", err)
		}
		return nil
	}
	return batches
}
