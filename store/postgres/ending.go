package postgres

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// A handler must not end its transaction. Its COMMIT would commit claims without the rest of their effects, and after
// its ROLLBACK the unit would commit something else, or nothing. On pgx such a statement is refused before it is sent.
//
// Where statements can't be seen, and in every batch, the transaction has a guard: a WITH HOLD cursor whose query fails.
// The server runs the query at COMMIT, and so commits nothing; see
// https://www.postgresql.org/docs/current/sql-declare.html. The unit closes the cursor before its own COMMIT, which
// fails in any other transaction.
const (
	refuseCommit = `DECLARE oncebox_guard NO SCROLL CURSOR WITH HOLD FOR SELECT current_setting('the handler must not end its transaction')`
	allowCommit  = `CLOSE oncebox_guard`
	// isOpen fails in an aborted transaction, and after the end of the guarded one.
	isOpen = `MOVE 0 IN oncebox_guard`
	// whichTx reads the ID of the transaction, and whether it has a guard.
	whichTx = `SELECT pg_current_xact_id()::text, EXISTS (SELECT FROM pg_cursors WHERE name = 'oncebox_guard')`
)

var (
	// errClosed follows a call of Commit or Rollback on database/sql, which then refuses all statements.
	errClosed = fmt.Errorf("the handler ended it: %w", store.ErrManagedTx)
	// errEnded follows a statement that has ended the transaction. It allows no retry, which would repeat the later writes.
	errEnded = dedup.Permanent(fmt.Errorf("%w; some of its writes %s, so check them before it runs again", errClosed, parked.MayHaveCommitted))
)

// refusal is the error of a statement that would end the transaction.
func refusal(said *sqltext.Gist) error {
	return fmt.Errorf("the handler's %s was refused: %w", said.Ends, store.ErrManagedTx)
}

// refuseEnding rejects a statement that would end the transaction. It also forbids COMMIT, since the handler may have
// meant to undo its writes. Its caller holds the mutex.
func (s *shared) refuseEnding(said *sqltext.Gist) error {
	if said.Ends == "" {
		return nil
	}
	err := refusal(said)
	s.dropped = cmp.Or(s.dropped, err)
	return err
}

// hasEnded reports whether the handler is known to have ended the transaction. Its caller holds the mutex.
func (t *managedTx) hasEnded() bool {
	if t.given {
		return false
	}
	if begun(t.inner) && t.inner.Conn().PgConn().TxStatus() == 'I' && t.healthy() {
		t.ended = true
	}
	return t.ended
}

// exposure is what is known of a transaction whose connection a handler has asked for.
type exposure struct {
	lent     bool   // a handler has it
	xid      string // of the transaction; empty until it was read
	declared bool   // the guard was declared for this reason, and not for a batch
}

// expose guards the transaction each time that a handler gets its connection, since a rollback to a savepoint may have
// removed the guard. nested means that there may be a savepoint. Its caller holds the mutex.
func (t *managedTx) expose(ctx context.Context, nested bool) error {
	if t.exposed.lent = true; t.given || t.inner.Conn().PgConn().IsBusy() {
		return nil
	}
	err := t.guard(ctx)
	if !nested && db.SQLState(err) != "" { // only the end of the transaction gets past this error
		t.dropped = cmp.Or(t.dropped, fmt.Errorf("%w: %w", store.ErrAborted, cmp.Or(t.cause, err)))
	}
	return err
}

// guard fails if the transaction is another than at its first call, and declares the guard if that is missing. Its
// caller holds the mutex.
func (t *managedTx) guard(ctx context.Context) error {
	xid, guarded := "", false
	if err := t.inner.QueryRow(ctx, whichTx).Scan(&xid, &guarded); err != nil {
		return err
	}
	if t.exposed.xid = cmp.Or(t.exposed.xid, xid); t.exposed.xid != xid {
		t.ended = true
		_, _ = t.inner.Exec(ctx, `ROLLBACK`) // the other has no guard; if this fails, the unit's own rollback follows
		return errEnded
	}
	if guarded {
		return nil
	}
	t.exposed.declared = true
	_, err := t.inner.Exec(ctx, refuseCommit)
	return err
}

// wasEnded reports whether a handler that has failed has ended the transaction before.
func (u *unit) wasEnded(ctx context.Context) bool {
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	if u.shared.exposed.xid != "" && !u.tx.hasEnded() {
		_ = u.tx.expose(u.end.Within(ctx), true) // it notices another transaction
	}
	return u.tx.hasEnded()
}

// unguard fails unless a transaction whose connection a handler has had is still the same, and then allows COMMIT.
func (u *unit) unguard(ctx context.Context) error {
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	if u.shared.exposed.xid == "" {
		return nil
	}
	ctx = u.end.Within(ctx)
	err := u.tx.guard(ctx)
	if err == nil && u.shared.exposed.declared {
		_, err = u.inner.Exec(ctx, allowCommit)
	}
	return uncommittable(err)
}

// guard declares the guard before a handler can send a statement or be in a savepoint. If that fails, it forbids
// COMMIT. Its caller holds the mutex.
func (t *handlerTx) guard(ctx context.Context) {
	if t.unit == nil || t.Tx == nil || t.guarded.Load() || t.outgoing.closed {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	if _, err := t.ExecContext(ctx, refuseCommit); err != nil {
		t.dropped = cmp.Or(t.dropped, cannotGoOn(err))
	}
	t.guarded.Store(true)
}

// stillOpen keeps the store from writing outside of a transaction that its handler has ended. It needs a round trip
// unless the driver shows the state of the connection. Its caller holds the mutex.
func (t *handlerTx) stillOpen(ctx context.Context) error {
	if err := t.begin(); err != nil {
		t.dropped = cmp.Or(t.dropped, notRun(err))
		return err
	}
	t.savepoints.Cross()
	if t.guarded.Load() && !t.ended {
		known := false
		t.unit.onPgx(func(conn *pgconn.PgConn) { known, t.ended = true, conn.TxStatus() == 'I' })
		if !known {
			_, err := t.ExecContext(ctx, isOpen) // the next statement meets any other error too
			t.ended = db.SQLState(err) == db.InvalidCursorName
		}
	}
	if !t.ended {
		return nil
	}
	t.dropped = cmp.Or(t.dropped, errEnded)
	return fmt.Errorf("use transaction: %w", errEnded)
}

// wasEnded reports whether a handler that has failed has ended the transaction by a statement before.
func (u *sqlUnit) wasEnded(ctx context.Context) bool {
	if u.isBusy() || !u.tx.guarded.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	_, err := u.tx.ExecContext(ctx, isOpen)
	return db.SQLState(err) == db.InvalidCursorName
}
