package postgres

import (
	"context"
	"database/sql"
	"sync"
)

// lent has the *handlerTx of each open *sql.Tx that a handler has got; in a batch, of the one that has asked last. Like
// a context, it serves all stores.
var lent sync.Map

// lend guards the transaction, and makes it known as the handler's until its unit is released.
func (t *handlerTx) lend(ctx context.Context) {
	if known, _ := lent.Load(t.Tx); known == t {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.guard(ctx); !t.outgoing.closed {
		lent.Store(t.Tx, t)
	}
}

// handlersContext reports whether tx is a handler's, and then returns ctx with that transaction in it.
func handlersContext(ctx context.Context, tx *sql.Tx) (context.Context, bool) {
	if handlers, is := ctx.Value(sqlTxKey{}).(*handlerTx); is && handlers.Tx == tx {
		return ctx, true
	}
	if handlers, is := lent.Load(tx); is {
		return context.WithValue(ctx, sqlTxKey{}, handlers), true
	}
	return ctx, false
}
