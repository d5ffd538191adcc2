package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
)

// Joined returns a handle to give to GORM, sqlx, ent, bun or sqlc in place of the pool. A statement that has a handler's context, or
// one derived from it, runs in that handler's transaction. Any other runs on the pool, so one repository serves handlers and HTTP.
// Use the pool for [sql.Conn.Raw] and for limits. SetMaxOpenConns on the handle limits only the statements outside of handlers, and is logged.
// Closing the handle leaves the pool open.
//
// In a handler:
//
//   - A repository's own transaction is a savepoint. One that is begun without a context goes where its first statement does.
//   - Any other write has a savepoint to itself, which takes two more round trips. So the handler can go on after a constraint has
//     refused it. After any other failed statement, the attempt fails.
//   - Each result is read whole into memory. Goroutines take turns, and wait for the end of each other's transactions.
//   - An advisory lock of the session is held until the handler's transaction ends. A mutex is not, so lock rows with FOR UPDATE.
//   - The transaction of [SQLTxFrom] is one of such a handle too. So it takes no statement that was prepared elsewhere.
//
// In observe mode all statements run on the pool until the handler takes or uses its transaction, and what would be refused is logged.
// Those of a leased handler run on the pool too, except with the context of its settlement. A write among them is refused.
//
// These fail with an error that names the cause, and so does the attempt:
//
//   - an isolation level that is stricter than the consumer's
//   - BEGIN, COMMIT or ROLLBACK as a statement, and a transaction that is still open when the handler returns
//   - the rollback of a repository's transaction if others have written or published while it was open
//   - a write that the handler's own goroutine makes without the handler's context; one that must survive a rollback belongs on the pool
//   - a statement with the handler's context in a transaction that has begun on the pool
//   - a consumer's handler that returns nil after its context has ended, since a statement may have failed unseen
//
// A statement of a goroutine that outlives its handler fails with [store.ErrTxClosed], and is logged.
func (s *SQLStore) Joined() *sql.DB {
	if s.lender.Load() == nil {
		if own := joined.Open(s.pool, s.joiningOf, nil, nil); !s.lender.CompareAndSwap(nil, own) {
			_ = own.Close() // it has no connection
		}
	}
	return joined.Open(s.pool, s.joiningOf, s.refuseStray, func(most int) {
		s.warnings.Log(context.Background(), s.logger, slog.LevelWarn, "limits", "a limit was set on the handle of Joined, where it counts only statements outside of handlers",
			"max_open_conns", most, "risk", "the pool keeps its own settings: by default no limit, and two idle connections",
			"next", "call SetMaxOpenConns, SetMaxIdleConns and the like on the pool; each running handler holds one of its connections")
	})
}

// joins reports whether the program has called Joined.
func (s *SQLStore) joins() bool { return s.lender.Load() != nil }

func (s *SQLStore) joiningOf(ctx context.Context) joined.Handler {
	tx, is := ctx.Value(sqlTxKey{}).(*handlerTx)
	if !is || tx.unit != nil && tx.unit.store.pool != s.pool { // that may be another database
		return nil
	}
	return joining{tx, s}
}

var errEndedUnseen = errors.New("the handler has returned nil after its context had ended, so one of its statements may not have run")

// checkContext is for a handler that has returned nil. database/sql refuses a statement whose context has ended before any driver sees it.
// The error waits for COMMIT, where a lost transaction has the better one.
func (t *handlerTx) checkContext() {
	if t.unit.store.joins() && t.observed == nil && bell.Closed(t.ends) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.dropped = cmp.Or(t.dropped, errEndedUnseen)
	}
}

// joining is a handler's transaction as a [joined.Handler].
type joining struct {
	tx *handlerTx
	of *SQLStore
}

func (j joining) HasReturned() bool              { return j.tx.isClosed() }
func (j joining) Savepoints() *joined.Savepoints { return j.tx.savepoints }

func (j joining) Observed() (*joined.Watch, bool) {
	return j.tx.observed.route(j.tx.borrowed.Load() != nil)
}

func (j joining) Use(ctx context.Context, late error, statements func(*sql.Tx) error) error {
	t := j.tx
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.outgoing.closed {
		j.of.reportLate(ctx, t.outgoing.ids.Claim)
		return late
	}
	if err := t.begin(); err != nil {
		return err
	}
	if t.unit != nil {
		t.unit.signs.asked.Store(true)
		t.unit.signs.stated.Store(true)
	}
	t.guard(ctx)
	return statements(t.Tx)
}

func (s *handles) reportLate(ctx context.Context, claim dedup.ClaimID) {
	s.warnings.Log(ctx, s.logger, slog.LevelError, "outlives", "a statement was refused, since its handler has returned",
		"claim", claim.String(), "risk", "what it would have written is missing",
		"next", "wait for your goroutines in the handler, or give them a context of their own")
}
