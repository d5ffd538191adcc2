package memory

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Sweep sweeps a whole part, regardless of order.Rows; see [store.Sweeping].
func (s *Store) Sweep(ctx context.Context, order store.SweepOrder) (store.Swept, error) {
	if err := order.Validate(); err != nil {
		return store.Swept{}, fmt.Errorf("sweep: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return store.Swept{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sweep := sweep{Store: s, order: order, now: s.clock.now(), until: s.forgetUntil(order)}
	removed := map[store.SweepPart]func() int64{
		store.SweepClaims: func() int64 { return sweep.claims(false) }, store.SweepDays: func() int64 { return sweep.claims(true) },
		store.SweepRecords: sweep.records, store.SweepAnswers: sweep.answers, store.SweepSagas: sweep.sagas, store.SweepRemains: sweep.remains,
	}[order.Part]()
	if !order.Dry {
		s.watched.mu.Lock()
		defer s.watched.mu.Unlock()
		s.watched.sweeps[order.Part] = store.SweepState{
			Part: order.Part, DoneAt: sweep.now, Removed: s.watched.sweeps[order.Part].Removed + removed,
		}
	}
	return store.Swept{Removed: removed, Done: true}, nil
}

// forgetUntil returns each consumer's new cutoff for deleting claims, and saves it unless the order is dry.
func (s *Store) forgetUntil(order store.SweepOrder) map[rules.Name]time.Time {
	now, w, unread := s.clock.now(), s.watched, make(map[string]time.Time)
	for _, one := range s.letters {
		if one.Class == dedup.ClassInvalidKey {
			unread[one.Consumer.Name] = rules.Latest(unread[one.Consumer.Name], one.LastAt)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	until := make(map[rules.Name]time.Time, len(w.consumers))
	for name, one := range w.consumers {
		if until[name] = one.WithUnread(unread[name.Name], now).ForgetUnder(order, w.reports[name], now); !order.Dry {
			one.Forgotten = until[name]
		}
	}
	return until
}

// Forgotten returns the time up to which the consumer's claims were deleted; see [store.Sweeping].
func (s *Store) Forgotten(_ context.Context, consumer store.Consumer) (time.Time, error) {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	if found := s.watched.consumers[rules.NameOf(consumer)]; found != nil {
		return found.Cutoff(), nil
	}
	return time.Time{}, nil
}

// sweep is one pass over a part. The store is locked.
type sweep struct {
	*Store
	order store.SweepOrder
	now   time.Time
	until map[rules.Name]time.Time
}

// drop deletes the expired entries of all, or only counts them in a dry run.
func drop[K comparable, V any](s sweep, all map[K]V, over func(id K, one V) bool) (removed int64) {
	for id, one := range all {
		if over(id, one) {
			removed++
			if !s.order.Dry {
				delete(all, id)
			}
		}
	}
	return removed
}

func (s *Store) hasLetter(id dedup.ClaimID) bool {
	for _, letter := range s.letters {
		if letter.ClaimID == id {
			return true
		}
	}
	return false
}

// sagaLives reports whether a record was taken on behalf of a saga that may ask for it.
func (s *Store) sagaLives(one *record) bool {
	saga := s.sagas[one.Saga]
	return saga != nil && saga.EndedAt.IsZero()
}

func (s sweep) claims(timed bool) int64 {
	return drop(s, s.Store.claims, func(id dedup.ClaimID, one *claim) bool {
		return one.timed == timed && one.record.Status.Terminal() && one.record.CompletedAt.Before(s.until[rules.NameOf(one.consumer)]) &&
			(one.record.Status != dedup.Failed || !s.hasLetter(id)) && !s.isDeferred(id)
	})
}

func (s sweep) records() int64 {
	return drop(s, s.Store.records, func(id dedup.ClaimID, one *record) bool {
		over := one.IsOver(s.until[rules.NameOf(one.Consumer)], s.order.Tombstones, s.now) &&
			!s.hasLetter(id) && !s.isDeferred(id) && !s.sagaLives(one) && s.settling[id] == nil
		if over && !s.order.Dry {
			delete(s.calls, id)
		}
		return over
	})
}

func (s sweep) answers() (dropped int64) {
	for id, one := range s.Store.records {
		if until := one.AnswerUntil(); until.IsZero() || until.After(s.now) || s.sagaLives(one) {
			continue
		}
		dropped++
		if !s.order.Dry {
			next := *one
			next.OmitAnswer(store.OmittedAge)
			s.Store.records[id] = &next
		}
	}
	return dropped
}

func (s sweep) sagas() int64 {
	return drop(s, s.Store.sagas, func(_ dedup.ClaimID, one *saga) bool {
		s.watched.mu.Lock()
		defer s.watched.mu.Unlock()
		kept := s.watched.consumers[rules.Name{Name: one.Name}]
		return !one.EndedAt.IsZero() && kept != nil && one.EndedAt.Before(s.now.Add(-kept.Retention))
	})
}

func (s sweep) remains() int64 {
	attempts := drop(s, s.attempts, func(id dedup.ClaimID, one failures) bool {
		return one.last.Before(s.until[rules.NameOf(one.consumer)]) && !s.hasLetter(id) && !s.isDeferred(id)
	})
	runs := drop(s, s.flow.runs, func(_ dedup.ClaimID, one run) bool { return one.at.Before(s.until[one.consumer]) })
	floods := drop(s, s.floods, func(_ scopeName, one flood) bool { return one.minute.Before(s.now.Add(-time.Hour)) })
	return attempts + runs + floods + s.reports()
}

// reports deletes those of silent processes, except each consumer's last.
func (s sweep) reports() (removed int64) {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	for name, reports := range s.watched.reports {
		until := rules.Earliest(s.now.Add(-rules.ReportsKept), reports.Last(reports[0].Consumer).At)
		removed += expire(&reports, s.order.Dry, func(one rules.Report) bool { return one.At.Before(until) })
		s.watched.reports[name] = reports
	}
	return removed
}

var _ store.Distrusting = (*Store)(nil)

// Distrusted returns the time up to which the consumer's claims are distrusted; see [store.Distrusting].
func (s *Store) Distrusted(_ context.Context, consumer store.Consumer) (time.Time, error) {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	if found := s.watched.consumers[rules.NameOf(consumer)]; found != nil {
		return found.Distrusted, nil
	}
	return time.Time{}, nil
}

// Distrust records that claims may be missing; see [store.Repairs].
func (s *Store) Distrust(_ context.Context, order store.DistrustOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("distrust claims: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if order.Lost {
		s.watched.meet(store.Consumer{Name: order.Consumer}, s.clock.now())
	}
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	found := s.watched.consumers[rules.Name{Name: order.Consumer}]
	if found == nil {
		return fmt.Errorf("distrust claims: %w", store.ErrNoConsumer)
	}
	until := s.clock.now()
	if !order.Until.IsZero() && order.Until.Before(until) {
		until = order.Until
	}
	found.Distrusted = rules.Latest(found.Distrusted, until.Add(order.For))
	s.noteRepair(store.TrailEntry{Consumer: order.Consumer, Verb: store.VerbDistrust, Who: order.Who, Why: order.Why})
	return nil
}
