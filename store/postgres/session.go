package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store"
)

// session runs statements on a pool or in one transaction, for the code that pgx and database/sql share.
type session interface {
	exec(ctx context.Context, sql string, args []any) (affected int64, err error)
	row(ctx context.Context, sql string, args []any, into ...any) error
	rows(ctx context.Context, sql string, args []any, each func(scan func(into ...any) error) error) error
}

// source hands out sessions: one for a single query, or one that is a transaction.
type source interface {
	query(ctx context.Context, run func(session) error) error
	transaction(ctx context.Context, run func(session) error) error
	// pipeline runs the calls in one transaction, and in one round trip if the driver can. All are sent
	// before the first answer is read, so only the server can stop what comes after.
	pipeline(ctx context.Context, calls ...call) error
	// linked runs queries on one connection. It passes the connection's properties, and the backend
	// process ID that the driver reports, or 0.
	linked(ctx context.Context, run func(on session, link store.Link, process uint32) error) error
}

// call is one statement of a pipeline.
type call struct {
	sql  string
	args []any
	each func(scan func(into ...any) error) error // called for each row; nil if there are none
}

func (c call) queue(batch *pgx.Batch) {
	queued := batch.Queue(c.sql, c.args...)
	if c.each != nil {
		queued.Query(func(rows pgx.Rows) error { return eachRow(rows, c.each) })
	}
}

// noteRow returns a row callback that sets there.
func noteRow(there *bool) func(func(...any) error) error {
	return func(func(...any) error) error { *there = true; return nil }
}

// errEnough ends the rows of a call; the rest of them is dropped.
var errEnough = errors.New("enough rows")

type pgxSource struct {
	pool *pgxpool.Pool
	seen *timelines
}

// newPgxSource returns a source that has seen no server yet.
func newPgxSource(pool *pgxpool.Pool) pgxSource { return pgxSource{pool, new(timelines)} }

// acquire returns a connection, unless its server is known to be an old primary.
func (s pgxSource) acquire(ctx context.Context) (*pgxpool.Conn, error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	_, err = s.defaultsOf(ctx, conn.Conn())
	if err != nil {
		if errors.Is(err, errOldPrimary) {
			_ = conn.Conn().Close(ctx) // a new connection may reach the new primary
		}
		conn.Release()
		return nil, err
	}
	return conn, nil
}

func (s pgxSource) acquireFunc(ctx context.Context, use func(*pgxpool.Conn) error) error {
	conn, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	return use(conn)
}

func (s pgxSource) query(ctx context.Context, run func(session) error) error {
	return s.acquireFunc(ctx, func(conn *pgxpool.Conn) error {
		err := run(pgxSession{conn})
		closeUseless(ctx, conn.Conn(), err)
		return err
	})
}

func (s pgxSource) transaction(ctx context.Context, run func(session) error) error {
	return s.acquireFunc(ctx, func(conn *pgxpool.Conn) error {
		err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
			return run(pgxSession{tx})
		})
		closeUseless(ctx, conn.Conn(), err)
		return err
	})
}

// useless reports whether a statement of the store has failed for a reason that a new connection may not have: the
// server is a former primary, or a function has left the session with a tenant's role.
func useless(err error) bool {
	state := sqlState(err)
	return state == readOnlyTransaction || state == insufficientPrivilege
}

// closeUseless closes conn if err shows that it is [useless].
func closeUseless(ctx context.Context, conn *pgx.Conn, err error) {
	if useless(err) {
		_ = conn.Close(ctx)
	}
}

func (s pgxSource) pipeline(ctx context.Context, calls ...call) error {
	return s.acquireFunc(ctx, func(pooled *pgxpool.Conn) error {
		var batch pgx.Batch
		batch.BeginTx(pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
		for _, one := range calls {
			one.queue(&batch)
		}
		batch.Queue(`COMMIT`)
		conn := pooled.Conn()
		results := conn.SendBatch(ctx, &batch)
		err := results.Close()
		closeUseless(ctx, conn, err)
		if err != nil && !conn.IsClosed() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), defaultEndTimeout)
			defer cancel()
			_, _ = conn.Exec(ending, `ROLLBACK`) // the first error is the one to report
		}
		return err
	})
}

// eachRow calls each for every row, or until it returns errEnough.
func eachRow(rows pgx.Rows, each func(func(...any) error) error) error {
	defer rows.Close()
	scan := func(into ...any) error { return scanRow(rows, into) }
	for rows.Next() {
		switch err := each(scan); {
		case errors.Is(err, errEnough):
			rows.Close()
		case err != nil:
			return err
		}
	}
	return rows.Err()
}

// pgxSession is a session on a pool or a transaction of pgx.
type pgxSession struct{ on pgxQuerier }

type pgxQuerier interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

func (s pgxSession) exec(ctx context.Context, sql string, args []any) (int64, error) {
	tag, err := s.on.Exec(ctx, sql, args...)
	return tag.RowsAffected(), err
}

func (s pgxSession) row(ctx context.Context, sql string, args []any, into ...any) error {
	rows, err := s.on.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	return onlyRow(rows, into)
}

func (s pgxSession) rows(ctx context.Context, sql string, args []any, each func(func(...any) error) error) error {
	rows, err := s.on.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	return eachRow(rows, each)
}
