package memory

import (
	"context"
	"fmt"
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
	reports   map[rules.Name]rules.Reports
	sweeps    map[store.SweepPart]store.SweepState
}

func newWatched() *watched {
	return &watched{
		consumers: make(map[rules.Name]*rules.Consumer), reports: make(map[rules.Name]rules.Reports),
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

// editSettings changes the stored reports of a consumer and of its shadow.
func (w *watched) editSettings(consumer string, edit func(*store.Settings)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, shadow := range []bool{false, true} {
		reports := w.reports[rules.Name{Name: consumer, Shadow: shadow}]
		for i := range reports {
			edit(&reports[i].Settings)
		}
	}
}

// ReportConsumer stores a report; see [store.Watched].
func (s *Store) ReportConsumer(_ context.Context, told store.Report) error {
	if err := rules.CheckReport(told); err != nil {
		return err
	}
	now, w := s.clock.now(), s.watched
	w.meet(told.Consumer, now)
	w.mu.Lock()
	defer w.mu.Unlock()
	name := rules.NameOf(told.Consumer)
	report := rules.NewReport(told, w.reports[name].Last(told.Consumer), now)
	others := slices.DeleteFunc(w.reports[name], func(one rules.Report) bool { return one.Process == told.Process })
	w.reports[name] = append(others, report)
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
	var reports rules.Reports
	for name, own := range s.watched.reports {
		if consumer == "" || name.Name == consumer {
			reports = append(reports, own...)
		}
	}
	return reports.Find(consumer, which, s.clock.now())
}

// RetireJob declares a job out of use; see [store.Retiring].
func (s *Store) RetireJob(_ context.Context, name, who, why string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("retire job: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err := fmt.Errorf("retire job: %w", store.ErrNoJob)
	s.watched.editSettings(name, func(settings *store.Settings) {
		if settings.Job != nil {
			job := *settings.Job // readers share the original
			job.Retired = true
			settings.Job, err = &job, nil
		}
	})
	if err == nil {
		s.noteRepair(store.TrailEntry{Consumer: name, Verb: store.VerbRetire, Who: who, Why: why})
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
			s.dropDeferred(one, order.Who, order.Why)
		}
	})
	s.noteRepair(store.TrailEntry{Consumer: order.Consumer, Verb: store.VerbRetire, Who: order.Who, Why: order.Why, Detail: order.Detail})
	s.watched.editSettings(order.Consumer, func(settings *store.Settings) { settings.Retired = true })
	return nil
}
