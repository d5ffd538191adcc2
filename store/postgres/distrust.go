package postgres

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

var (
	_ store.Distrusting = (*Store)(nil)
	_ store.Distrusting = (*SQLStore)(nil)
)

// Distrusted returns the time up to which the consumer's claims are distrusted; see [store.Distrusting].
func (s *Store) Distrusted(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	until, err := s.cutoffs(ctx, consumer)
	return until.distrusted, err
}

// Distrusted returns the time up to which the consumer's claims are distrusted; see [store.Distrusting].
func (s *SQLStore) Distrusted(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	until, err := s.cutoffs(ctx, consumer)
	return until.distrusted, err
}
