package postgres

import (
	"context"
	"database/sql"
	"log/slog"

	"github.com/oncebox/oncebox/store/postgres/internal/joined"
)

// Joined returns a handle to give to GORM, sqlx, ent, bun or sqlc in place of the pool. A statement that has a handler's context, or
// one derived from it, runs in that handler's transaction. Any other runs on the pool, so one repository serves handlers and HTTP.
// Set limits on the pool, and use it for [sql.Conn.Raw]. Closing the handle leaves the pool open.
//
// In a handler:
//
//   - A repository's own transaction is a savepoint. One that is begun without a context goes where its first statement does.
//   - Any other write has a savepoint to itself, which takes two more round trips. So the handler can go on after a constraint has
//     refused it. After any other failed statement, the attempt fails.
//   - Each result is read whole into memory, and goroutines take turns.
//
// These fail with an error that names the cause, and so does the attempt:
//
//   - an isolation level that is stricter than the consumer's
//   - BEGIN, COMMIT or ROLLBACK as a statement, and a transaction that is still open when the handler returns
//   - the rollback of a repository's transaction if others have written or published while it was open
//   - a statement with the handler's context in a transaction that has begun on the pool
//
// A statement of a goroutine that outlives its handler fails with [store.ErrTxClosed], and is logged.
func (s *SQLStore) Joined() *sql.DB {
	s.joins.Store(true)
	return joined.Open(s.pool, func(ctx context.Context) joined.Handler {
		tx, is := ctx.Value(sqlTxKey{}).(*handlerTx)
		if !is || tx.unit != nil && tx.unit.store.pool != s.pool { // that may be another database
			return nil
		}
		return joining{tx, s}
	})
}

// joining is a handler's transaction as a [joined.Handler].
type joining struct {
	tx *handlerTx
	of *SQLStore
}

func (j joining) HasReturned() bool              { return j.tx.isClosed() }
func (j joining) Savepoints() *joined.Savepoints { return j.tx.savepoints }

func (j joining) Use(ctx context.Context, late error, statements func(*sql.Tx) error) error {
	t := j.tx
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.outgoing.closed {
		j.of.warnings.Log(ctx, j.of.logger, slog.LevelError, "outlives", "a statement was refused, since its handler has returned",
			"claim", t.outgoing.ids.Claim.String(), "risk", "what it would have written is missing",
			"next", "wait for your goroutines in the handler, or give them a context of their own")
		return late
	}
	if t.unit != nil {
		t.unit.signs.asked.Store(true)
		t.unit.signs.stated.Store(true)
	}
	t.guard(ctx)
	return statements(t.Tx)
}
