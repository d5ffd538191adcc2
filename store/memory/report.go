package memory

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store"
)

// watched is what the store knows of its consumers and of itself.
type watched struct {
	mu        sync.Mutex // guards the rest; it may be locked while the store is
	consumers map[consumerName]*met
	reports   map[reporter]report
	sweeps    map[store.SweepPart]store.SweepState
}

type consumerName struct {
	name   string
	shadow bool
}

// met is a consumer with the longest retention that was ever asked for.
type met struct {
	store.Consumer
	since, forgotten, distrusted time.Time
}

type reporter struct {
	consumer consumerName
	process  [16]byte
}

type report struct {
	store.Reported
	progress time.Time // the time stamp up to which the consumer has come
}

func newWatched() *watched {
	return &watched{
		consumers: make(map[consumerName]*met), reports: make(map[reporter]report),
		sweeps: make(map[store.SweepPart]store.SweepState),
	}
}

func named(consumer store.Consumer) consumerName { return consumerName{consumer.Name, consumer.Shadow} }

// meet registers a consumer.
func (w *watched) meet(consumer store.Consumer, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := w.consumers[named(consumer)]
	if found == nil {
		found = &met{Consumer: consumer, since: now}
		w.consumers[named(consumer)] = found
	}
	found.Retention = max(found.Retention, consumer.Retention)
}

// seen returns the time of a consumer's last report, and the progress of its process that lags most. The mutex is
// held.
func (w *watched) seen(consumer consumerName) (at, progress time.Time) {
	for _, one := range w.reports {
		if named(one.Consumer) == consumer && one.At.After(at) {
			at = one.At
		}
	}
	for _, one := range w.reports {
		if named(one.Consumer) == consumer && one.At.After(at.Add(-10*time.Minute)) && (progress.IsZero() || one.progress.Before(progress)) {
			progress = one.progress
		}
	}
	return at, progress
}

// ReportConsumer stores a report; see [store.Watched].
func (s *Store) ReportConsumer(_ context.Context, told store.Report) error {
	switch {
	case told.Process == [16]byte{}:
		return errors.New("report consumer: Process: missing")
	case told.Consumer.Name == "":
		return errors.New("report consumer: Name: missing")
	case told.Consumer.Retention <= 0:
		return fmt.Errorf("report consumer: Retention: %v is not positive", told.Consumer.Retention)
	}
	now, w := s.clock.now(), s.watched
	w.meet(told.Consumer, now)
	w.mu.Lock()
	defer w.mu.Unlock()
	next := report{store.Reported{Report: told, At: now, Skew: told.Clock.Sub(now)}, told.Stamp}
	if told.Stamp.IsZero() {
		next.progress = w.unstamped(named(told.Consumer), now)
	}
	w.reports[reporter{named(told.Consumer), told.Process}] = next
	return nil
}

// unstamped returns the progress of a consumer whose messages have no timestamps. It advances only while reports
// arrive, at double speed.
func (w *watched) unstamped(consumer consumerName, now time.Time) time.Time {
	var latest *report
	for _, one := range w.reports {
		if named(one.Consumer) == consumer && (latest == nil || one.At.After(latest.At)) {
			latest = &one
		}
	}
	if latest == nil {
		return now
	}
	progress := latest.progress.Add(2 * min(now.Sub(latest.At), 2*time.Minute))
	if progress.After(now) {
		return now
	}
	return progress
}

// Reports returns the latest reports; see [store.Watched].
func (s *Store) Reports(_ context.Context, limit int) ([]store.Reported, error) {
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list reports: limit: %d is not from 1 to 1000", limit)
	}
	w := s.watched
	w.mu.Lock()
	defer w.mu.Unlock()
	ordered := slices.SortedFunc(maps.Values(w.reports), func(a, b report) int {
		return cmp.Or(b.At.Compare(a.At), bytes.Compare(a.Process[:], b.Process[:]))
	})
	var listed []store.Reported
	latest := make(map[consumerName]bool)
	for _, one := range ordered {
		if name := named(one.Consumer); !latest[name] || one.At.After(s.clock.now().Add(-24*time.Hour)) {
			latest[name] = true
			listed = append(listed, one.Reported)
		}
	}
	return listed[:min(limit, len(listed))], nil
}
