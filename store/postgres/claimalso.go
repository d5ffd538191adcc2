package postgres

import (
	"context"
	"database/sql"
	"errors"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A transaction's own additional claims look like any other rows, so it lists them in a setting, which
// a savepoint rolls back together with the rows.
const (
	noteAlso = `SELECT set_config('oncebox_claim.also', concat(current_setting('oncebox_claim.also', true), ' ', $1::text), true)`
	isAlso   = `SELECT coalesce(strpos(current_setting('oncebox_claim.also', true), $1::text), 0) > 0`
)

// keepFailure stops operators from rerunning a failed intent until the transaction ends. An operator
// who is already doing so holds the lock. The claim must be read again afterwards.
const keepFailure = `SELECT pg_try_advisory_xact_lock($1)`

// relyOnFailure stops operators from rerunning a failed intent, because this transaction depends on the failure.
const relyOnFailure = `
INSERT INTO oncebox.inbox_attempt (claim_id, consumer, class)
VALUES ($1, $2, 'forestalled')
ON CONFLICT ON CONSTRAINT inbox_attempt_claim
DO UPDATE SET class = excluded.class, last_at = clock_timestamp()`

// ClaimAlso takes a further claim in the transaction that ctx carries; see [store.Inbox].
func (s *Store) ClaimAlso(ctx context.Context, claim store.Claim) (held *store.Held, err error) {
	tx, ok := ctx.Value(txKey{}).(*managedTx)
	if !ok {
		return nil, store.ErrNoTx
	}
	root := tx.root()
	if byHandler(claim) {
		root.used.Store(true)
	}
	err = root.ask(func() (err error) {
		if root.comesLater(claim.ID) {
			held = inFlight() // its handler has not run yet; outside the batch, this one may take it
			return nil
		}
		if err := root.sendQueued(ctx); err != nil {
			return err
		}
		root.leaves = true
		return root.asStore(ctx, func() error {
			held, err = s.claimAlso(ctx, db.PgxSession{On: root.inner}, root.outgoing.ids.Claim, claim)
			return err
		})
	})
	return held, err
}

// ClaimAlso takes a further claim in the transaction that ctx carries; see [store.Inbox].
func (s *SQLStore) ClaimAlso(ctx context.Context, claim store.Claim) (held *store.Held, err error) {
	tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx)
	if !ok {
		return nil, store.ErrNoTx
	}
	if tx.batch.comesLater(tx, claim.ID) {
		return inFlight(), nil
	}
	if byHandler(claim) {
		tx.used.Store(true)
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.outgoing.closed {
		return nil, store.ErrTxClosed
	}
	if err := tx.stillOpen(ctx); err != nil {
		return nil, err
	}
	err = tx.roles.asStore(ctx, tx, func() error {
		held, err = s.claimAlso(ctx, db.SQLSession{On: tx.Tx}, tx.outgoing.ids.Claim, claim)
		return err
	})
	return held, err
}

// byHandler reports whether a further claim shows that the handler uses its transaction. One that forestalls an
// intent does. One with a fingerprint is the message's own second claim, which the consumer takes.
func byHandler(claim store.Claim) bool { return !claim.Fingerprint.Declared() }

// comesLater reports whether a claim belongs to another handler of the batch that has not finished.
func (t *managedTx) comesLater(claim dedup.ClaimID) bool {
	for i := range t.handlers {
		if other := &t.handlers[i]; other != t && !other.closed && other.outgoing.ids.Claim == claim {
			return true
		}
	}
	return false
}

func (l *ledger) claimAlso(ctx context.Context, on db.Session, own dedup.ClaimID, claim store.Claim) (*store.Held, error) {
	if claim.ID == own {
		return nil, store.ErrOwnClaim
	}
	claim.Wait, claim.IdleTimeout = 0, 0    // the transaction has its limits
	claim.Isolation = sql.LevelSerializable // as its level may be
	if err := checkClaim(claim); err != nil {
		return nil, err
	}
	consumer, err := l.db.RegisterInside(ctx, on, claim.Consumer)
	if err != nil {
		return nil, err
	}
	held, err := l.claimStepwise(ctx, on, claim, consumer, new(store.Turn))
	if err == nil && held != nil && held.Record.Status == dedup.Failed {
		var alone bool
		if err = on.Row(ctx, keepFailure, []any{claim.ID.LockKey(l.db.Schema)}, &alone); err == nil && !alone {
			return inFlight(), nil
		}
		if err == nil {
			held, err = l.claimStepwise(ctx, on, claim, consumer, new(store.Turn))
		}
	}
	switch {
	case errors.Is(err, store.ErrFutureTime):
		return nil, err
	case err == nil && held == nil:
		_, err = on.Exec(ctx, noteAlso, []any{claim.ID.String()})
	case err == nil && held.Record.Status.Terminal():
		var ours bool
		if err = on.Row(ctx, isAlso, []any{claim.ID.String()}, &ours); ours {
			held = nil
		} else if err == nil && held.Record.Status == dedup.Failed {
			_, err = on.Exec(ctx, l.sql.relyOnFailure, []any{db.UUIDOf(claim.ID), consumer})
		}
	}
	return held, db.Unavailable("claim", err)
}
