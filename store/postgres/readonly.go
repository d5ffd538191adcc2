package postgres

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// A handler may make its transaction read-only. Later writes then fail with the same SQLSTATE as on a standby. But a
// unit that has written its claim or its record is on a server that writes, and Postgres makes no open transaction
// read-only by itself. In such a unit the failure is the handler's, and is counted.
//
// What the handler has published before must still be stored. On pgx it is therefore sent ahead of a statement that
// may end writing. If a function hides that statement, the run fails uncounted, and the next one is careful.

// refusedWrite reports whether err is that of a write in a read-only transaction, and the handler has not classified it.
func refusedWrite(err error) bool {
	return db.SQLState(err) == db.ReadOnlyTransaction && dedup.ClassOf(err) == dedup.ClassTransient
}

// madeReadOnly marks a refused write as the handler's fault.
func madeReadOnly(err error) error { return fmt.Errorf("%w: %w", db.ErrMadeReadOnly, err) }

// refusesWrites reports whether a transaction is read-only or aborted. If it is neither, a handler's refused write may
// be one to another database.
func refusesWrites(ctx context.Context, on db.Session) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	only := false
	err := on.Row(ctx, `SELECT current_setting('transaction_read_only')::boolean`, nil, &only)
	return only || db.SQLState(err) == db.InFailedTransaction
}

// faultFinder is a unit that can tell an outage from a fault of its handler that looks like one.
type faultFinder interface {
	store.Unit
	// Fault is given the handler's error before Rollback. It returns an error that wraps [store.ErrAborted] if the
	// handler has caused the failure in this transaction, and otherwise nil.
	Fault(ctx context.Context, err error) error
}

// Fault implements [faultFinder]. After a missing grant it also has the next runs watch their role.
func (u *unit) Fault(ctx context.Context, err error) error {
	u.store.roles.met(err, &u.shared)
	if u.ended || !u.hasWritten() || !refusedWrite(err) {
		return nil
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

// mayHaveSentLate reports whether a write may have been refused only because a message was buffered. The next run is
// then careful, and finds out.
func (s *shared) mayHaveSentLate() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buffered && !s.careful() && s.beCareful()
}

// sendWhileWritable sends the buffered messages if the handler's next statement may end writing. Its caller holds the
// mutex.
func (t *managedTx) sendWhileWritable(ctx context.Context, next *sqltext.Gist) error {
	t.readOnly = t.readOnly || next.ReadOnly && t.outgoing.direct
	if !t.buffered || !next.ReadOnly && !t.careful() {
		return nil
	}
	return t.sendBut(ctx, nil)
}

// Fault implements [faultFinder]. It misses a read-only savepoint that was rolled back, since database/sql does not
// show the handler's statements.
func (u *sqlUnit) Fault(ctx context.Context, err error) error {
	if u.ended || !u.hasWritten() || !refusedWrite(err) || !refusesWrites(ctx, db.SQLSession{On: u.tx}) {
		return nil
	}
	return db.ErrMadeReadOnly
}

// hasWritten reports whether the unit began with a write of the store's.
func (u *sqlUnit) hasWritten() bool { return u.use != nil || u.settles }
