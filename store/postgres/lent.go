package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"sync"

	"github.com/oncebox/oncebox/store/postgres/internal/joined"
)

// lent has the *handlerTx of each open *sql.Tx that a handler has got; in a batch, of the one that has asked last. Like
// a context, it serves all stores.
var lent sync.Map

// lend guards the transaction, and makes it known as the handler's until its unit is released. It returns what the handler gets.
func (t *handlerTx) lend(ctx context.Context) (*sql.Tx, error) {
	given := cmp.Or(t.borrowed.Load(), t.begun())
	if known, _ := lent.Load(given); known == t {
		return given, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if given == nil && (t.outgoing.closed || !t.unit.store.joins()) { // only a transaction of the handle can begin later
		if err := t.begin(); err != nil {
			return nil, err
		}
	}
	if t.guard(ctx); t.outgoing.closed {
		return cmp.Or(given, t.Tx), nil
	}
	if lender := t.unit.store.lender.Load(); lender != nil && t.borrowed.Load() == nil {
		borrowed, err := joined.Lend(context.WithValue(context.Background(), sqlTxKey{}, t), lender)
		t.borrowed.Store(borrowed)
		t.dropped = cmp.Or(t.dropped, err)
	}
	given = cmp.Or(t.borrowed.Load(), t.Tx)
	lent.Store(given, t)
	return given, nil
}

// takeBack is for a handler that has returned.
func (t *handlerTx) takeBack() {
	if borrowed := t.borrowed.Load(); borrowed != nil {
		lent.Delete(borrowed)
		_ = borrowed.Rollback() // it sends nothing
	}
}

// handlersContext reports whether tx is a handler's, and then returns ctx with that transaction in it.
func handlersContext(ctx context.Context, tx *sql.Tx) (context.Context, bool) {
	if handlers, is := ctx.Value(sqlTxKey{}).(*handlerTx); is && tx != nil && (handlers.begun() == tx || handlers.borrowed.Load() == tx) {
		return ctx, true
	}
	if handlers, is := lent.Load(tx); is {
		return context.WithValue(ctx, sqlTxKey{}, handlers), true
	}
	return ctx, false
}
