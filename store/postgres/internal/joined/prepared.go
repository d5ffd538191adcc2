package joined

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
)

// stmt outlasts the session in which it was prepared. Later it runs through a statement of the pool, or as its text in a session.
type stmt struct {
	conn  *conn
	query string

	// own is prepared on the session, until that is given back. in is the handler of that session, or nil.
	own *sql.Stmt
	on  session
	in  Handler

	shared *sharedStmt
}

var _ interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
} = (*stmt)(nil)

func (c *conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

// PrepareContext asks the server, so that it fails where the pool would, and so that the COPY of lib/pq works.
func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if err := c.route(ctx); err != nil {
		return nil, err
	}
	s := &stmt{conn: c, query: query, in: c.handler}
	err := c.run(ctx, ReadsOnly, func(on session) (err error) {
		s.on = on
		s.own, err = on.PrepareContext(ctx, query)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.prepared = append(c.prepared, s)
	return s, nil
}

func (s *stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (result driver.Result, err error) {
	switch ofPool, err := s.route(ctx); { //nolint:sqlclosecheck // it is shared, and unshare closes it
	case err != nil:
		return nil, err
	case ofPool != nil:
		return ofPool.ExecContext(ctx, valuesOf(args)...)
	}
	err = s.conn.run(ctx, s.query, func(on session) (err error) {
		result, err = s.through(on).ExecContext(ctx, s.query, valuesOf(args)...)
		return err
	})
	return result, err
}

func (s *stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	switch ofPool, err := s.route(ctx); {
	case err != nil:
		return nil, err
	case ofPool != nil:
		return stream(ctx, asQuerier{ofPool}, s.query, args)
	}
	return s.conn.query(ctx, s.query, args, s.through)
}

// route returns the statement of the pool if any of its connections will do, and otherwise nil.
func (s *stmt) route(ctx context.Context) (_ *sql.Stmt, err error) {
	c := s.conn
	if err := c.route(ctx); err != nil || c.handler != nil || c.watch != nil || c.pinned != nil {
		return nil, err
	}
	if err := c.outside(ctx, s.query); err != nil {
		return nil, err
	}
	if err := c.awaitSeat(ctx); err != nil {
		return nil, err
	}
	if s.shared == nil {
		if s.shared, err = c.share(ctx, s.query); err != nil {
			return nil, err
		}
	}
	return s.shared.Stmt, nil
}

func (s *stmt) through(on session) querier {
	if s.own != nil && s.on == on {
		return asQuerier{s.own}
	}
	return on
}

// asQuerier ignores the query, which is that of the statement.
type asQuerier struct{ stmt *sql.Stmt }

func (q asQuerier) ExecContext(ctx context.Context, _ string, args ...any) (sql.Result, error) {
	return q.stmt.ExecContext(ctx, args...)
}

func (q asQuerier) QueryContext(ctx context.Context, _ string, args ...any) (*sql.Rows, error) {
	return q.stmt.QueryContext(ctx, args...)
}

func (*stmt) NumInput() int                              { return -1 }
func (*stmt) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (*stmt) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

func (s *stmt) Close() error {
	s.conn.prepared = slices.DeleteFunc(s.conn.prepared, func(one *stmt) bool { return one == s })
	return errors.Join(s.closeOwn(), s.conn.unshare(s.query, s.shared))
}

func (s *stmt) closeOwn() error {
	own, in := s.own, s.in
	switch s.own, s.on, s.in = nil, nil, nil; {
	case own == nil, in != nil && in.HasReturned(): // the end of a transaction closes its statements
		return nil
	case in != nil:
		return use(context.Background(), in, func(*sql.Tx, *Savepoints) error { return own.Close() })
	}
	return own.Close()
}

// sharedStmt keeps each connection of the pool from preparing a query once for each connection of this driver.
type sharedStmt struct {
	*sql.Stmt
	users int
}

func (c *connector) share(ctx context.Context, query string) (*sharedStmt, error) {
	if known := c.join(query, nil); known != nil {
		return known, nil
	}
	made, err := c.pool.PrepareContext(ctx, query) //nolint:sqlclosecheck // unshare closes it
	if err != nil {
		return nil, err
	}
	first := c.join(query, made)
	if first.Stmt != made {
		_ = made.Close() //nolint:sqlclosecheck // only the one that was never used
	}
	return first, nil
}

// join adds a user to the statement of a query. If there is none, made becomes it, unless that is nil.
func (c *connector) join(query string, made *sql.Stmt) *sharedStmt {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shared[query] == nil && made != nil {
		c.shared[query] = &sharedStmt{Stmt: made}
	}
	known := c.shared[query]
	if known != nil {
		known.users++
	}
	return known
}

func (c *connector) unshare(query string, one *sharedStmt) error {
	if one == nil {
		return nil
	}
	c.mu.Lock()
	one.users--
	last := one.users == 0
	if last {
		delete(c.shared, query)
	}
	c.mu.Unlock()
	if !last {
		return nil
	}
	return one.Close()
}
