package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// A handler may make its transaction read-only. Later writes then fail with the same SQLSTATE as on a standby. But a
// unit that has written its claim or its record, or locked its saga, is on a server that writes, and Postgres makes no
// open transaction read-only by itself. In such a unit the failure is the handler's, and is counted. A saga's step that
// began without the lock fails uncounted, and its next run takes the lock first.
//
// What the handler has published before must still be stored. On pgx it therefore enters the outbox ahead of a statement that
// may end writing. If a function or database/sql hides that statement, the run fails uncounted, and the next one is careful.

// refusedWrite reports whether err is that of a write in a read-only transaction, and the handler has not classified it.
func refusedWrite(err error) bool {
	return db.SQLState(err) == db.ReadOnlyTransaction && dedup.ClassOf(err) == dedup.ClassTransient
}

// madeReadOnly marks a refused write as the handler's fault.
func madeReadOnly(err error) error { return fmt.Errorf("%w: %w", db.ErrMadeReadOnly, err) }

// ownFault replaces an error that passes through the handler by the fault that caused it. It keeps only the text of
// err, which looks like an outage.
func ownFault(fault, err error) error { return fmt.Errorf("%w: %s", fault, err.Error()) }

const isReadOnly = `SELECT current_setting('transaction_read_only')::boolean`

// refusesWrites reports whether a transaction is read-only or aborted. If it is neither, a handler's refused write may
// be one to another database.
func refusesWrites(ctx context.Context, on db.Session) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	only := false
	err := on.Row(ctx, isReadOnly, nil, &only)
	return only || db.SQLState(err) == db.InFailedTransaction
}

// faultFinder is a unit that can tell an outage from a fault of its handler that looks like one.
type faultFinder interface {
	store.Unit
	store.Blaming
}

// Fault implements [faultFinder]. After a missing grant it also has the next runs watch their role.
func (u *unit) Fault(ctx context.Context, err error) error {
	u.shared.mu.Lock()
	u.store.roles.met(err, &u.shared)
	denied := u.shared.roles.denied
	u.shared.mu.Unlock()
	switch {
	case u.ended:
		return nil
	case u.wasEnded(ctx):
		return errEnded
	case u.hasWaitedForItself(ctx, err):
		return u.ownLock.found()
	case denied && db.Classify(err).Counted():
		return errRoleUnchecked
	case !refusedWrite(err), !u.couldWrite():
		return u.levelFault(err)
	}
	u.shared.mu.Lock()
	own := u.shared.readOnly || refusesWrites(ctx, db.PgxSession{On: u.inner})
	u.shared.mu.Unlock()
	if !own || u.shared.mayHaveSentLate() {
		return nil
	}
	return db.ErrMadeReadOnly
}

// hasWritten reports whether the unit began with a write of the store's.
func (u *unit) hasWritten() bool { return u.use != nil || u.settles }

// couldWrite reports whether the unit is known to have begun on a server that writes. If a saga's step can't tell, its
// next run is careful, and finds out.
func (u *unit) couldWrite() bool {
	if _, late := u.inner.(*lateTx); late {
		u.shared.beCareful()
	}
	return u.hasWritten() || u.locks
}

// mayHaveSentLate reports whether a write may have been refused only because a message was buffered or staged. The next run is
// then careful, and finds out.
func (s *shared) mayHaveSentLate() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return (s.buffered || s.staged != nil) && !s.careful() && s.beCareful()
}

// sendWhileWritable sends the buffered messages if the handler's next statement may end writing. Its caller holds the
// mutex.
func (t *managedTx) sendWhileWritable(ctx context.Context, next *sqltext.Gist) error {
	t.readOnly = t.readOnly || next.ReadOnly && t.outgoing.direct
	if !t.buffered && t.staged == nil || !next.ReadOnly && !t.careful() {
		return nil
	}
	if err := t.sendBut(ctx, nil); err != nil || t.staged == nil || !next.ReadOnly || ctx.Err() != nil || !t.healthy() {
		return err
	}
	return t.asStore(ctx, func() error { return sendSteps(ctx, t.inner, []step{{sql: t.staged.sql.enterStaged}}) })
}

// isCareful reports whether the claim of a handler has had a setback.
func (s *SQLStore) isCareful(tx *handlerTx) bool { return s.setbacks.Has(tx.outgoing.ids.Claim) }

// mayHaveSentLate is [shared.mayHaveSentLate] on database/sql.
func (u *sqlUnit) mayHaveSentLate() bool {
	if !u.tx.outgoing.sent || u.store.isCareful(u.tx) {
		return false
	}
	u.store.setbacks.Add(u.tx.outgoing.ids.Claim, 0)
	return true
}

// Fault implements [faultFinder]. It can't tell a read-only savepoint that was rolled back from another database, since
// database/sql does not show the handler's statements. So it warns of both.
func (u *sqlUnit) Fault(ctx context.Context, err error) error {
	if u.ended {
		return nil
	}
	switch replaced := u.ignoredConflict(); { // the next statement would hide it
	case u.wasEnded(ctx):
		return errEnded
	case pgconn.Timeout(err) && !u.isBusy() && u.ownLock.look(ctx, db.SQLSession{On: u.tx.Tx}):
		return u.ownLock.found()
	case replaced != nil:
		return replaced
	case u.unchecked.Load() && db.Classify(err).Counted():
		return errRoleUnchecked
	case !refusedWrite(err), !u.couldWrite():
		return u.levelFault(err)
	case refusesWrites(ctx, db.SQLSession{On: u.tx}):
		return db.ErrMadeReadOnly
	}
	u.store.warnings.Log(ctx, u.store.logger, slog.LevelWarn, "read-only", "a handler's write was refused as read-only, although the store's database takes writes",
		"claim", u.tx.outgoing.ids.Claim.String(), "risk", "it is retried without end, as in an outage of another database",
		"next", "if the handler has written in a read-only savepoint, correct that, or mark the error with dedup.Permanent")
	return nil
}

// hasWritten reports whether the unit began with a write of the store's.
func (u *sqlUnit) hasWritten() bool { return u.use != nil || u.settles }

// couldWrite reports whether the unit is known to have begun on a server that writes.
func (u *sqlUnit) couldWrite() bool { return u.hasWritten() || u.locks }

// Fault is that of [faultFinder] for a part, which began with a lock. The unit can't be asked instead, since the
// rollback of the part makes it writable again.
func (p *part) Fault(ctx context.Context, err error) error {
	if !refusedWrite(err) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	only := false
	asked := p.run(ctx, db.Call{SQL: isReadOnly, Each: func(scan func(...any) error) error { return scan(&only) }})
	if only || errors.Is(asked, store.ErrAborted) || db.SQLState(asked) == db.InFailedTransaction {
		return db.ErrMadeReadOnly
	}
	return nil
}
