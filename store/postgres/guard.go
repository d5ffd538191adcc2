package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// ErrPoolInHandler means that a handler tried to acquire a connection from the pool instead of using its transaction.
// Its writes would not commit with the claim, and it would wait forever if handlers held all connections.
var ErrPoolInHandler = errors.New("pool is used inside a handler: use the transaction of postgres.TxFrom, or of SQLTxFrom")

// GuardPool changes config so that acquiring a connection with a running handler's context fails with
// [ErrPoolInHandler]. Existing hooks are kept. It is meant for tests and development: it also rejects a
// consumer.Do inside a handler, which needs a second connection.
//
// For database/sql, and so for GORM, sqlx and others, pass the guarded pool to pgx's stdlib.OpenDBFromPool. Other
// drivers can't be guarded, because database/sql hands out an open connection unless the driver reports it as broken.
func GuardPool(config *pgxpool.Config) {
	before := config.PrepareConn
	config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
		if inHandler(ctx) {
			return true, fmt.Errorf("acquire connection: %w", ErrPoolInHandler)
		}
		if before != nil {
			return before(ctx, conn)
		}
		return true, nil
	}
}

// inHandler reports whether ctx is that of a handler which is running.
func inHandler(ctx context.Context) bool {
	if tx, ok := ctx.Value(txKey{}).(*managedTx); ok && !tx.root().isClosed() {
		return true
	}
	tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx)
	return ok && !tx.isClosed()
}
