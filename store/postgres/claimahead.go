package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
)

var _ store.Onward = (*unit)(nil)

// claimAhead is the unit that begins along with the COMMIT of the one before, on its connection. A round
// trip costs both sides several times as much as a claim does.
type claimAhead struct {
	unit  *unit
	claim db.Call // without Each if its rows are only counted
	taken bool
}

// CommitAndBegin commits, and takes the next claim in the same round trip; see [store.Onward].
func (u *unit) CommitAndBegin(ctx context.Context, claim store.Claim) (store.Unit, error) {
	u.next = u.goOn(claim)
	if err := u.Commit(ctx); err != nil || u.next == nil {
		return nil, err
	}
	next := u.next.unit
	if conn := u.conn.Conn(); !u.next.taken || conn.IsClosed() || conn.PgConn().TxStatus() != 'T' {
		_ = next.Rollback(ctx) // the next Begin finds the cause
		return nil, nil
	}
	u.store.db.Known(claim.Consumer).Met(nil, nil)
	return next, nil
}

// goOn returns the next unit. It returns nil if the claim needs several statements or is likely a
// duplicate, or if other callers or the pool's hooks may need the connection back.
func (u *unit) goOn(claim store.Claim) *claimAhead {
	s, conn := u.store, u.conn.Conn()
	consumer := s.db.Known(claim.Consumer)
	session, known := db.KnownDefaults(conn)
	_, isLate := u.inner.(*lateTx)
	if s.hooked || consumer == nil || !known || isLate || claim.Wait > 0 || claim.Consumer.Shadow || consumer.Duplicates.Prevail() || s.crowded() {
		return nil
	}
	if db.IsStrict(u.level) || db.IsStrict(claim.Isolation) { // AND CHAIN keeps the level, and such a claim is looked up first
		return nil
	}
	if claim.Entity != ([16]byte{}) || s.waited.Has(claim.ID) { // it may have to wait for its entity, and so would the answer to COMMIT
		return nil
	}
	// Invariant: the transaction handle only wraps the connection. COMMIT bypasses it, so it stays usable.
	next := &unit{conn: u.conn, end: u.end, store: s, strayWrites: strayWrites{use: &consumer.Use}, patience: claim.IdleTimeout}
	next.begin(u.inner, claim.ID)
	ahead, insert := &claimAhead{unit: next}, s.oneStep(claim, consumer.ID, session).inserts[0]
	ahead.claim = flow.InTurn(&s.flowPart, claim, insert.sql, insert.args)
	if consumer.Streak.Long() {
		ahead.claim.SQL = forAllNew(ahead.claim.SQL)
	} else {
		ahead.claim.Each = db.NoteRow(&ahead.taken)
	}
	return ahead
}

// crowded reports whether all connections are in use, so that another caller may be waiting for one.
func (s *Store) crowded() bool {
	stat := s.pool.Stat()
	return stat.AcquiredConns() >= stat.MaxConns()
}

// end puts COMMIT at the end of a round trip, with the claim that follows. AND CHAIN begins a transaction like the
// one before, which has a claim's isolation level; see https://www.postgresql.org/docs/current/sql-commit.html
func (a *claimAhead) end(last *trip) {
	if a == nil {
		last.put(ofStore, step{sql: `COMMIT`})
		return
	}
	last.put(ofStore, step{sql: `COMMIT AND CHAIN`})
	a.claim.Queue(&last.Batch)
	if a.claim.Each == nil {
		last.QueuedQueries[last.Len()-1].Exec(func(done pgconn.CommandTag) error {
			a.taken = done.RowsAffected() == 1
			return nil
		})
	}
	last.by = append(last.by, ofStore)
	last.after = 1
}

// end closes the results. Once COMMIT has succeeded, it ignores the errors of later statements.
func (t *trip) end(results pgx.BatchResults) error {
	err := results.Close()
	if t.after > 0 {
		return nil
	}
	return err
}
