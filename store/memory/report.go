package memory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// watched is what the store knows of its consumers and of itself.
type watched struct {
	mu        sync.Mutex // guards the rest; it may be locked while the store is
	consumers map[rules.Name]*rules.Consumer
	reports   map[reporter]rules.Report
	sweeps    map[store.SweepPart]store.SweepState
}

type reporter struct {
	consumer rules.Name
	process  [16]byte
}

func newWatched() *watched {
	return &watched{
		consumers: make(map[rules.Name]*rules.Consumer), reports: make(map[reporter]rules.Report),
		sweeps: make(map[store.SweepPart]store.SweepState),
	}
}

// meet registers a consumer.
func (w *watched) meet(consumer store.Consumer, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := w.consumers[rules.NameOf(consumer)]
	if found == nil {
		found = &rules.Consumer{Consumer: consumer, Since: now}
		w.consumers[rules.NameOf(consumer)] = found
	}
	found.Retention = max(found.Retention, consumer.Retention)
}

// all returns the reports. The mutex is held.
func (w *watched) all() rules.Reports { return slices.Collect(maps.Values(w.reports)) }

// ReportConsumer stores a report; see [store.Watched].
func (s *Store) ReportConsumer(_ context.Context, told store.Report) error {
	if err := rules.CheckReport(told); err != nil {
		return err
	}
	now, w := s.clock.now(), s.watched
	w.meet(told.Consumer, now)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports[reporter{rules.NameOf(told.Consumer), told.Process}] = rules.NewReport(told, w.all().Last(told.Consumer), now)
	return nil
}

// Reports returns the latest reports; see [store.Watched].
func (s *Store) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	if err := rules.CheckLimit("list reports", limit); err != nil {
		return nil, err
	}
	listed, err := s.FindReports(ctx, "", store.ReportsAll)
	return listed[:min(limit, len(listed))], err
}

// FindReports returns a set of reports; see [store.ReportFinder].
func (s *Store) FindReports(_ context.Context, consumer string, which store.ReportSet) ([]store.Reported, error) {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	return s.watched.all().Find(consumer, which, s.clock.now())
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
		if by.consumer.Name == name && one.Settings.Job != nil {
			job := *one.Settings.Job // readers share the original
			job.Retired, one.Settings.Job = true, &job
			w.reports[by], err = one, nil
		}
	}
	return err
}

var _ store.ConsumerRetiring = (*Store)(nil)

// Retriers returns when subscriptions have last tended their deferred messages; see [store.ConsumerRetiring].
func (s *Store) Retriers(context.Context) (all []store.RetrierState, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for of, at := range s.flow.tended {
		all = append(all, store.RetrierState{Consumer: of.consumer, Topic: of.topic, At: at})
	}
	return all, nil
}

// RetireConsumer declares a consumer out of use; see [store.ConsumerRetiring].
func (s *Store) RetireConsumer(_ context.Context, order store.RetireOrder) error {
	if err := rules.CheckRetirement(order); err != nil || order.Dry {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eachDeferred(func(one *deferred) {
		if order.DropDeferred && one.Consumer.Name == order.Consumer && one.letter == [16]byte{} {
			s.remove(one.Lane, func(other *deferred) bool { return other == one })
			s.noteRepair(store.RepairEntry{Consumer: order.Consumer, ClaimID: one.ClaimID, Verb: store.VerbDrop, Who: order.Who, Why: order.Why})
		}
	})
	s.noteRepair(store.RepairEntry{Consumer: order.Consumer, Verb: store.VerbRetire, Who: order.Who, Why: order.Why})
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	for by, one := range s.watched.reports {
		if by.consumer.Name == order.Consumer {
			one.Settings.Retired = true
			s.watched.reports[by] = one
		}
	}
	return nil
}
