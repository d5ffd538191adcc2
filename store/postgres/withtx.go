package postgres

import (
	"context"
	"crypto/rand"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// WithTx returns a copy of ctx in which [TxFrom] finds tx, so that a handler can run without a consumer
// or a claim. It is meant for unit tests, which inspect the handler's writes and then roll back. tx may
// be a mock: its Conn method is called only if the handler calls it.
//
// The handler sees the same behaviour as in production: Commit and Rollback fail with
// [store.ErrManagedTx], Begin creates a savepoint, and a pool with [GuardPool] rejects its context. tx
// stays open when the handler returns, and the caller must end it.
//
// Outbox messages are written immediately with [pgx.Tx.SendBatch], and need the oncebox tables. They
// are published if tx commits, and their derived IDs differ for each call to WithTx. Relays in this
// process find them as with [Store.Tx].
func WithTx(ctx context.Context, tx pgx.Tx) context.Context {
	switch handlers, is := tx.(*managedTx); {
	case is:
		return context.WithValue(ctx, txKey{}, handlers)
	case tx == nil:
		return context.WithValue(ctx, txKey{}, nil)
	}
	return context.WithValue(ctx, txKey{}, &managedTx{inner: tx, shared: new(shared), given: true, outgoing: ownOutgoing()})
}

// WithSQLTx is like [WithTx], for handlers that call [SQLTxFrom]. They receive tx itself, so Commit and
// Rollback succeed, whereas under a consumer the message would fail with [store.ErrManagedTx].
func WithSQLTx(ctx context.Context, tx *sql.Tx) context.Context {
	if handlers, is := ctx.Value(sqlTxKey{}).(*handlerTx); is && handlers.Tx == tx {
		return ctx
	}
	if tx == nil {
		return context.WithValue(ctx, sqlTxKey{}, nil)
	}
	return context.WithValue(ctx, sqlTxKey{}, &handlerTx{Tx: tx, outgoing: ownOutgoing()})
}

// ownOutgoing returns the state for messages outside a unit of work. They are written immediately, with
// IDs derived from a random claim.
func ownOutgoing() outgoing {
	var claim dedup.ClaimID
	_, _ = rand.Read(claim[:]) // never fails
	return outgoing{ids: store.MessageIDs{Claim: claim, Repeats: true}, direct: true}
}
