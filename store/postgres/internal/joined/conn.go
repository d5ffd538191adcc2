package joined

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// conn stands for one session, from when database/sql hands it out until it is given back. That spans one statement, or a
// [sql.Tx], or a [sql.Conn]. database/sql calls it from one goroutine at a time.
type conn struct {
	*connector
	// pinned is its connection of the pool, once it has needed one.
	pinned *sql.Conn
	seat   chan struct{} // the seats of which it has one
	// handler is the last whose context it has seen. Statements without a context follow it.
	handler  Handler
	prepared []*stmt
	// watch takes its place in observe mode, and watched is then the program's transaction.
	watch   *Watch
	watched *Watched

	// While the program has a transaction open, one of these is set. It is undecided if it has no context, and no statement yet.
	undecided *sql.TxOptions
	onPool    *sql.Tx
	inHandler *Savepoint
	lent      bool // it is the handler's own; see Lend
}

var _ interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.Validator
} = (*conn)(nil)

// querier is a connection, a transaction or a prepared statement.
type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// session is a connection or a transaction.
type session interface {
	querier
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// route sets c.handler for the next statement: nil means the pool.
func (c *conn) route(ctx context.Context) error {
	c.takeLimit()
	switch found := c.handlerOf(ctx); {
	case c.lent:
	case c.onPool != nil && found != nil, c.inHandler != nil && found != nil && found.Savepoints() != c.handler.Savepoints():
		return Refuse(ctx, found, ErrForeignTx)
	case c.inHandler != nil:
	case found != nil:
		c.handler = found
	case c.handler != nil && c.handler.HasReturned():
		c.handler = nil
	}
	if options := c.undecided; options != nil {
		return c.begin(ctx, context.WithoutCancel(ctx), options)
	}
	return nil
}

// run runs a statement after [conn.route].
func (c *conn) run(ctx context.Context, query string, statement func(on session) error) (err error) {
	if c.handler == nil && c.watch != nil {
		defer func() { c.watch.Ran(c.watched, query, err) }()
	} else if c.handler == nil {
		if err := c.outside(ctx, query); err != nil {
			return err
		}
	}
	switch {
	case c.handler != nil:
		return Run(ctx, c.handler, c.inHandler, c.lent, query, func(tx *sql.Tx) error { return statement(tx) })
	case c.onPool != nil:
		return statement(c.onPool)
	}
	return c.onPinned(ctx, func() error { return statement(c.pinned) })
}

// onPinned passes over idle connections that turn out to be broken, as the pool does.
func (c *conn) onPinned(ctx context.Context, statement func() error) (err error) {
	if c.pinned != nil {
		return statement()
	}
	if err := c.awaitSeat(ctx); err != nil {
		return err
	}
	for left := -1; ; left-- {
		if c.pinned, err = c.pool.Conn(ctx); err != nil {
			return err
		}
		if err = statement(); !errors.Is(err, driver.ErrBadConn) || left == 0 {
			return err
		}
		if _, c.pinned = c.pinned.Close(), nil; left < 0 { // database/sql has closed it already
			left = c.pool.Stats().Idle + 1
		}
	}
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (result driver.Result, err error) {
	if err := c.route(ctx); err != nil {
		return nil, err
	}
	err = c.run(ctx, query, func(on session) (err error) {
		result, err = on.ExecContext(ctx, query, valuesOf(args)...)
		return err
	})
	return result, err
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (rows driver.Rows, err error) {
	if err := c.route(ctx); err != nil {
		return nil, err
	}
	return c.query(ctx, query, args, func(on session) querier { return on })
}

// query reads a result whole in a handler, where the next statement needs the same connection.
func (c *conn) query(ctx context.Context, query string, args []driver.NamedValue, through func(session) querier) (rows driver.Rows, err error) {
	var whole *buffered
	err = c.run(ctx, query, func(on session) error {
		found, err := stream(ctx, through(on), query, args)
		if rows = found; err != nil || c.handler == nil {
			return err
		}
		whole = buffer(found)
		return whole.err
	})
	switch {
	case whole != nil && (err == nil || whole.err != nil):
		return whole, nil //nolint:nilerr // its error follows its rows
	case err != nil:
		return nil, err
	}
	return rows, nil
}

// CheckNamedValue leaves each argument to the pool's driver.
func (*conn) CheckNamedValue(*driver.NamedValue) error { return nil }

func valuesOf(args []driver.NamedValue) []any {
	all := make([]any, len(args))
	for i, one := range args {
		if all[i] = one.Value; one.Name != "" {
			all[i] = sql.Named(one.Name, one.Value)
		}
	}
	return all
}

func (c *conn) Ping(ctx context.Context) error {
	if err := c.route(ctx); err != nil || c.handler != nil { // its claim has just been taken
		return err
	}
	return c.onPinned(ctx, func() error { return c.pinned.PingContext(ctx) })
}

func (c *conn) Begin() (driver.Tx, error) { return c.BeginTx(context.Background(), driver.TxOptions{}) }

// BeginTx leaves a transaction without a context, as that of [sql.DB.Begin], to its first statement.
func (c *conn) BeginTx(ctx context.Context, asked driver.TxOptions) (driver.Tx, error) {
	options := &sql.TxOptions{Isolation: sql.IsolationLevel(asked.Isolation), ReadOnly: asked.ReadOnly}
	if options.Isolation == levelLent {
		c.handler, c.lent = c.find(ctx), true
		return c, nil
	}
	if ctx == context.Background() || ctx == context.TODO() {
		c.undecided = options
		return c, nil
	}
	if err := c.route(ctx); err != nil {
		return nil, err
	}
	return c, c.begin(ctx, ctx, options)
}

// begin waits until ctx ends. A transaction on the pool is rolled back when lasting does.
func (c *conn) begin(ctx, lasting context.Context, options *sql.TxOptions) (err error) {
	if c.handler != nil {
		c.inHandler, err = Begin(ctx, c.handler, options)
	} else {
		err = c.onPinned(ctx, func() (err error) {
			if c.onPool, err = c.pinned.BeginTx(lasting, options); err == nil {
				c.watched = c.watch.Begin(options.Isolation, options.ReadOnly)
			}
			return err
		})
	}
	if err == nil {
		c.undecided = nil
	}
	return err
}

func (c *conn) Commit() error   { return c.end((*sql.Tx).Commit, true) }
func (c *conn) Rollback() error { return c.end((*sql.Tx).Rollback, false) }

func (c *conn) end(onPool func(*sql.Tx) error, commits bool) error {
	tx, own, lent := c.onPool, c.inHandler, c.lent
	c.watch.End(c.watched, commits)
	c.undecided, c.onPool, c.inHandler, c.watched, c.lent = nil, nil, nil, nil, false
	switch {
	case lent && !c.handler.HasReturned():
		return Refuse(context.Background(), c.handler, errByCall)
	case tx != nil:
		return onPool(tx)
	case own != nil:
		return End(c.handler, own, commits)
	}
	return nil
}

// IsValid is called when the connection is given back; see validateConnection in database/sql.
func (c *conn) IsValid() bool {
	for _, one := range c.prepared {
		_ = one.closeOwn() // it goes with its session in any case
	}
	if c.pinned != nil {
		_ = c.pinned.Close() // gives it back
	}
	if c.seat != nil {
		<-c.seat
	}
	*c = conn{connector: c.connector}
	return true
}

func (c *conn) Close() error {
	_ = c.Rollback() // database/sql has ended the transaction before, so there is none
	c.IsValid()
	return nil
}
