package postgres

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// keylessUnit is the unit of a request without a key, on pgx. It takes its connection at the handler's first statement, so that a
// probe, a file or a stream of events takes none.
type keylessUnit struct {
	*unit
	// These are set by that statement, under the mutex of the transaction.
	begun  *recordUnit
	failed error
}

var _ store.Tracking = (*keylessUnit)(nil)

// prepareKeyless returns a unit that may wait for its connection as long as ctx would.
func (s *Store) prepareKeyless(ctx context.Context, claim store.RecordClaim) (store.RecordUnit, error) {
	key, err := records.NewHolding(ctx, &s.recordPart, claim, nil)
	if err != nil {
		return nil, err
	}
	patience := db.DefaultEndTimeout
	if end, has := ctx.Deadline(); has {
		patience = time.Until(end)
	}
	u := &keylessUnit{unit: &unit{end: s.end, store: s, level: claim.Isolation, patience: claim.IdleTimeout}}
	u.prepare(key.Messages())
	u.use, u.shared.troubles = &key.Consumer.Use, new(troubles)
	u.shared.open = func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		u.failed = db.Unavailable("begin", s.db.Explain(u.beginNow(ctx, key)))
		return u.failed
	}
	return u, nil
}

func (u *keylessUnit) beginNow(ctx context.Context, key *records.Holding) error {
	leave, err := u.store.seats.take(ctx, u.store)
	if err != nil {
		return err
	}
	if err = u.open(ctx, u.store.queueGuarded(key.First())); u.conn == nil {
		leave()
		return err
	}
	u.begun = &recordUnit{u.unit, key, leave}
	return err
}

func (u *keylessUnit) Settle(ctx context.Context, ending store.Ending) error {
	if u.close(); u.begun == nil || u.failed != nil {
		return u.Rollback(ctx)
	}
	return u.begun.Settle(ctx, ending)
}

func (u *keylessUnit) Rollback(ctx context.Context) error {
	if u.close(); u.begun == nil {
		return u.failed
	}
	if err := u.begun.Rollback(ctx); u.failed == nil {
		return err
	}
	return u.failed
}
