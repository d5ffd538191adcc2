package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// distrustClaims leaves forgotten alone: a sweeper deletes what is older than that.
const distrustClaims = `
WITH distrusted AS (
  UPDATE oncebox.consumer
  SET distrusted = greatest(distrusted, least(coalesce($2::timestamptz, oncebox.clock()), oncebox.clock()))
  WHERE name = $1 AND NOT shadow
  RETURNING id
)
INSERT INTO oncebox.claim_audit (at, consumer, verb, who, why)
SELECT oncebox.clock(), id, 'distrust', $3, $4
FROM distrusted
RETURNING id`

// Distrust records that a consumer's claims may be missing; see [store.Repairs].
func (s *adminStore) Distrust(ctx context.Context, order store.DistrustOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("distrust claims: %w", err)
	}
	until := pgtype.Timestamptz{Time: order.Until, Valid: !order.Until.IsZero()}
	err := s.db.Transaction(ctx, func(on db.Session) error {
		var entry int64
		return on.Row(ctx, s.sql.repair.distrust, []any{order.Consumer, until, order.Who, order.Why}, &entry)
	})
	if errors.Is(err, db.ErrNoRows) {
		return fmt.Errorf("distrust claims: %w", store.ErrNoConsumer)
	}
	return db.Unavailable("distrust claims", err)
}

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
