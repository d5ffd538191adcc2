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
	listed := s.keptReports()
	return listed[:min(limit, len(listed))], nil
}

// keptReports returns all that have not expired, newest first.
func (s *Store) keptReports() []store.Reported {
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
	return listed
}

// FindReports returns a set of reports; see [store.ReportFinder].
func (s *Store) FindReports(_ context.Context, consumer string, which store.ReportSet) ([]store.Reported, error) {
	all := slices.DeleteFunc(s.keptReports(), func(one store.Reported) bool { return consumer != "" && one.Consumer.Name != consumer })
	switch which {
	case store.ReportsAll:
		return all, nil
	case store.ReportsCurrent:
		return currentOf(all), nil
	case store.ReportsDistinct:
		return distinctOf(all), nil
	}
	return nil, fmt.Errorf("list reports: unknown set of %d bytes", len(which))
}

func currentOf(all []store.Reported) []store.Reported {
	latest, ranLast := make(map[consumerName]time.Time), make(map[consumerName]*store.JobReport)
	for _, one := range all {
		name := named(one.Consumer)
		if one.At.After(latest[name]) {
			latest[name] = one.At
		}
		if job := one.Settings.Job; job != nil && (ranLast[name] == nil || job.Last.Ended.After(ranLast[name].Last.Ended)) {
			ranLast[name] = job
		}
	}
	return slices.DeleteFunc(all, func(one store.Reported) bool {
		name, job := named(one.Consumer), one.Settings.Job
		return latest[name].Sub(one.At) >= 10*time.Minute && (job == nil || job != ranLast[name])
	})
}

func distinctOf(all []store.Reported) (distinct []store.Reported) {
	type alike struct {
		consumer consumerName
		settings store.Settings
	}
	seen := make(map[alike]bool)
	for _, one := range all {
		key := alike{named(one.Consumer), one.Settings}
		if key.settings.Job, key.settings.Braking = nil, false; !seen[key] {
			seen[key], distinct = true, append(distinct, one)
		}
	}
	return distinct
}

// RetireJob declares a job out of use; see [store.Retiring].
func (s *Store) RetireJob(_ context.Context, name, who, why string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("retire job: %w", err)
	}
	w := s.watched
	w.mu.Lock()
	defer w.mu.Unlock()
	err := fmt.Errorf("retire job: %w", store.ErrNoJob)
	for by, one := range w.reports {
		if by.consumer.name == name && one.Settings.Job != nil {
			job := *one.Settings.Job // readers share the original
			job.Retired, one.Settings.Job = true, &job
			w.reports[by], err = one, nil
		}
	}
	return err
}
