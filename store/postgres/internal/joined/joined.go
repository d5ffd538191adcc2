// Package joined is a driver of database/sql on top of a pool. A statement runs in the transaction of the handler whose context it
// has, and otherwise on the pool.
//
//	conn.go      where a statement goes: start here
//	handler.go   the savepoints in a handler's transaction, and what is refused there
//	turns.go     how the goroutines of a handler take turns
//	watch.go     what observe mode reports in place of a refusal
//	locks.go     advisory locks of the session
//	limits.go    limits that the program sets on the handle
//	prepared.go  prepared statements
//	rows.go      results
package joined

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"
	"sync/atomic"
)

// mostIdle is generous: a connection of this driver holds nothing while it is idle.
const mostIdle = 1024

// Open returns the handle. find returns the handler of a context if its transaction is one of pool, and otherwise nil.
// outside may refuse each statement that would go to the pool, and limited is told of a limit that is set on the handle.
func Open(pool *sql.DB, find func(context.Context) Handler, outside func(ctx context.Context, query string) error, limited func(most int)) *sql.DB {
	c := &connector{pool: pool, find: find, outside: outside, limited: limited, shared: make(map[string]*sharedStmt)}
	c.handle = sql.OpenDB(c)
	c.handle.SetMaxIdleConns(mostIdle)
	return c.handle
}

// levelLent marks the call of Lend, since a driver gets nothing else of it.
const levelLent sql.IsolationLevel = -1

// Lend returns the transaction of the handler of ctx as one of the handle db. So a repository's rollback can't undo its writes unseen.
// ctx must not end. Roll the result back once the handler has returned.
func Lend(ctx context.Context, db *sql.DB) (*sql.Tx, error) {
	return db.BeginTx(ctx, &sql.TxOptions{Isolation: levelLent})
}

// PoolOf returns the pool behind a result of [Open], and any other handle as it is.
func PoolOf(db *sql.DB) *sql.DB {
	if own, is := db.Driver().(*connector); is {
		return own.pool
	}
	return db
}

// connector is the driver too.
type connector struct {
	pool, handle *sql.DB
	find         func(context.Context) Handler
	outside      func(ctx context.Context, query string) error
	limited      func(most int)
	// seats has a value for each session on the pool. It is nil unless the handle was given a limit.
	seats atomic.Pointer[chan struct{}]

	mu     sync.Mutex
	shared map[string]*sharedStmt // by query
}

func (c *connector) Connect(context.Context) (driver.Conn, error) {
	c.takeLimit()
	return &conn{connector: c}, nil
}

func (c *connector) Driver() driver.Driver                 { return c }
func (c *connector) Open(name string) (driver.Conn, error) { return c.pool.Driver().Open(name) }
