package memory

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/store"
)

var _ store.Distrusting = (*Store)(nil)

// Distrusted returns the time up to which the consumer's claims are distrusted; see [store.Distrusting].
func (s *Store) Distrusted(_ context.Context, consumer store.Consumer) (time.Time, error) {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	if found := s.watched.consumers[named(consumer)]; found != nil {
		return found.distrusted, nil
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
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	found := s.watched.consumers[consumerName{name: order.Consumer}]
	if found == nil {
		return fmt.Errorf("distrust claims: %w", store.ErrNoConsumer)
	}
	until := s.clock.now()
	if !order.Until.IsZero() && order.Until.Before(until) {
		until = order.Until
	}
	found.distrusted = latest(found.distrusted, until)
	s.noteRepair(store.RepairEntry{Consumer: order.Consumer, Verb: store.VerbDistrust, Who: order.Who, Why: order.Why})
	return nil
}
