package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

const readForgotten = `
SELECT nullif(greatest(forgotten, distrusted), '-infinity'), nullif(distrusted, '-infinity')
FROM oncebox.consumer
WHERE name = $1 AND shadow = $2`

// cutoffs are the times up to which a consumer's claims may be missing for any reason, and because they are distrusted.
type cutoffs struct{ forgotten, distrusted time.Time }

// Forgotten returns the time up to which the consumer's claims may be missing; see [store.Sweeping].
func (s *Store) Forgotten(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	until, err := s.cutoffs(ctx, consumer)
	return until.forgotten, err
}

// Forgotten returns the time up to which the consumer's claims may be missing; see [store.Sweeping].
func (s *SQLStore) Forgotten(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	until, err := s.cutoffs(ctx, consumer)
	return until.forgotten, err
}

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

func (s *Store) cutoffs(ctx context.Context, consumer store.Consumer) (until cutoffs, err error) {
	tx, ok := ctx.Value(txKey{}).(*managedTx)
	if !ok || tx.root().observed.waits() {
		err = s.db.Query(ctx, func(on db.Session) error {
			until, err = s.forgotten(ctx, on, consumer)
			return err
		})
		return until, err
	}
	root := tx.root()
	err = root.ask(func() (err error) {
		until, err = s.forgotten(ctx, db.PgxSession{On: root.inner}, consumer)
		return err
	})
	return until, err
}

func (s *SQLStore) cutoffs(ctx context.Context, consumer store.Consumer) (cutoffs, error) {
	if tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx); ok && !tx.observed.waits() {
		return s.forgotten(ctx, db.SQLSession{On: tx.Tx}, consumer)
	}
	return s.forgotten(ctx, db.SQLSession{On: s.pool}, consumer)
}

func (l *ledger) forgotten(ctx context.Context, on db.Session, consumer store.Consumer) (cutoffs, error) {
	var forgotten, distrusted *time.Time
	err := on.Row(ctx, l.sql.forgotten, []any{consumer.Name, consumer.Shadow}, &forgotten, &distrusted)
	if errors.Is(err, db.ErrNoRows) {
		return cutoffs{}, nil
	}
	return cutoffs{db.OrZero(forgotten), db.OrZero(distrusted)}, db.Unavailable("read what was forgotten", err)
}

// PeekClaim reads a claim in the transaction that ctx carries; see [store.Lifecycle].
func (s *Store) PeekClaim(ctx context.Context, claim store.Claim) (held *store.Held, forgotten time.Time, err error) {
	tx, ok := ctx.Value(txKey{}).(*managedTx)
	if !ok {
		return nil, forgotten, store.ErrNoTx
	}
	root := tx.root()
	err = root.ask(func() error {
		if err := root.sendQueued(ctx); err != nil {
			return err
		}
		return root.asStore(ctx, func() (err error) {
			held, forgotten, err = s.peekClaim(ctx, db.PgxSession{On: root.inner}, claim)
			return err
		})
	})
	return held, forgotten, err
}

// PeekClaim reads a claim in the transaction that ctx carries; see [store.Lifecycle].
func (s *SQLStore) PeekClaim(ctx context.Context, claim store.Claim) (held *store.Held, forgotten time.Time, err error) {
	tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx)
	if !ok {
		return nil, forgotten, store.ErrNoTx
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	err = tx.roles.asStore(ctx, tx, func() (err error) {
		held, forgotten, err = s.peekClaim(ctx, db.SQLSession{On: tx.Tx}, claim)
		return err
	})
	return held, forgotten, err
}

const isDeferred = `
SELECT (SELECT n FROM oncebox.inbox_deferred` + db.ByIndex + ` WHERE claim_id = ANY (ARRAY[$1::uuid]) ORDER BY claim_id LIMIT 1) IS NOT NULL`

func (l *ledger) peekClaim(ctx context.Context, on db.Session, claim store.Claim) (*store.Held, time.Time, error) {
	held, err := l.readHeldClaim(ctx, on, claim)
	if err != nil || held.Record.Status.Terminal() {
		return held, time.Time{}, db.Unavailable("read claim", err)
	}
	var waits bool
	if err := on.Row(ctx, l.sql.isDeferred, []any{db.UUIDOf(claim.ID)}, &waits); err != nil {
		return nil, time.Time{}, db.Unavailable("look for deferred message", err)
	}
	if waits {
		return inFlight(), time.Time{}, nil
	}
	until, err := l.forgotten(ctx, on, claim.Consumer)
	return nil, until.forgotten, err
}
