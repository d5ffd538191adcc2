package db

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// PgxSource is a [Source] on a pool of pgx.
type PgxSource struct {
	pool  *pgxpool.Pool
	seen  *timelines
	fence *roles.Fence
}

// NewPgxSource returns a source that has seen no server yet.
func NewPgxSource(pool *pgxpool.Pool, by *roles.Fence) PgxSource {
	return PgxSource{pool, new(timelines), by}
}

// Hooked reports whether the pool may prepare a connection for its caller, as with a tenant's role.
func (s PgxSource) Hooked() bool {
	hooks := s.pool.Config()
	old := hooks.BeforeAcquire //nolint:staticcheck // programs may still use it
	return hooks.PrepareConn != nil || old != nil || hooks.AfterRelease != nil
}

// Acquire returns a connection, unless its server is known to be an old primary.
func (s PgxSource) Acquire(ctx context.Context) (*pgxpool.Conn, error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	_, err = s.DefaultsOf(ctx, conn.Conn())
	if err != nil {
		if errors.Is(err, errOldPrimary) {
			_ = conn.Conn().Close(ctx) // a new connection may reach the new primary
		}
		conn.Release()
		return nil, err
	}
	return conn, nil
}

func (s PgxSource) acquireFunc(ctx context.Context, use func(*pgxpool.Conn) error) error {
	conn, err := s.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	return use(conn)
}

// Query runs statements outside of a transaction; see [Source].
func (s PgxSource) Query(ctx context.Context, run func(Session) error) error {
	return s.acquireFunc(ctx, func(conn *pgxpool.Conn) error {
		err := run(reader{PgxSession{conn}, func(ctx context.Context, calls ...Call) error {
			var batch pgx.Batch // the server runs it as one transaction
			queueOwn(&batch, calls)
			return conn.SendBatch(ctx, &batch).Close()
		}})
		closeUseless(ctx, conn.Conn(), err)
		return err
	})
}

// Transaction commits if run returns nil; see [Source].
func (s PgxSource) Transaction(ctx context.Context, run func(Session) error) error {
	return s.acquireFunc(ctx, func(conn *pgxpool.Conn) error {
		err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: guarded(beginAlongIndexes, s.fence, conn.Conn())}, func(tx pgx.Tx) error {
			return run(PgxSession{tx})
		})
		closeUseless(ctx, conn.Conn(), err)
		return err
	})
}

// Useless reports whether a statement of the store has failed for a reason that a new connection may not have: the
// server is a former primary or is not checked, or a function has left the session with a tenant's role.
func Useless(err error) bool {
	state := SQLState(err)
	return state == ReadOnlyTransaction || state == InsufficientPrivilege || isUnchecked(err)
}

// closeUseless closes conn if err shows that it is [Useless].
func closeUseless(ctx context.Context, conn *pgx.Conn, err error) {
	if Useless(err) {
		_ = conn.Close(ctx)
	}
}

// Pipeline runs the calls in one transaction; see [Source].
func (s PgxSource) Pipeline(ctx context.Context, calls ...Call) error {
	return s.pipelineOf(ctx, func() []Call { return calls })
}

// pipelineOf asks for the calls once it has a connection.
func (s PgxSource) pipelineOf(ctx context.Context, calls func() []Call) error {
	return s.acquireFunc(ctx, func(pooled *pgxpool.Conn) error {
		var batch pgx.Batch
		batch.BeginTx(pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
		all := calls()
		if anyWrites(all) {
			s.QueueGuard(pooled.Conn(), &batch)
		}
		queueOwn(&batch, all)
		batch.Queue(`COMMIT`)
		conn := pooled.Conn()
		results := conn.SendBatch(ctx, &batch)
		err := results.Close()
		closeUseless(ctx, conn, err)
		if err != nil && !conn.IsClosed() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), DefaultEndTimeout)
			defer cancel()
			_, _ = conn.Exec(ending, `ROLLBACK`) // the first error is the one to report
		}
		return err
	})
}

// queueOwn adds the calls of a transaction that no handler shares.
func queueOwn(batch *pgx.Batch, calls []Call) {
	if lackSettings(calls) {
		batch.Queue(AlongIndexes)
	}
	for _, one := range calls {
		one.Queue(batch)
	}
}

// eachRow calls each for every row, or until it returns ErrEnough.
func eachRow(rows pgx.Rows, each func(func(...any) error) error) error {
	defer rows.Close()
	scan := func(into ...any) error { return scanRow(rows, into) }
	for rows.Next() {
		switch err := each(scan); {
		case errors.Is(err, ErrEnough):
			rows.Close()
		case err != nil:
			return err
		}
	}
	return rows.Err()
}

// PgxSession is a session on a pool or a transaction of pgx.
type PgxSession struct{ On PgxQuerier }

// PgxQuerier is a pool, a connection or a transaction of pgx.
type PgxQuerier interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// Exec runs a statement, and returns how many rows it has affected.
func (s PgxSession) Exec(ctx context.Context, sql string, args []any) (int64, error) {
	tag, err := s.On.Exec(ctx, sql, args...)
	return tag.RowsAffected(), err
}

// Row reads the first row, or fails with [ErrNoRows].
func (s PgxSession) Row(ctx context.Context, sql string, args []any, into ...any) error {
	rows, err := s.On.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	return OnlyRow(rows, into)
}

// Rows calls each for every row, or until it returns [ErrEnough].
func (s PgxSession) Rows(ctx context.Context, sql string, args []any, each func(func(...any) error) error) error {
	rows, err := s.On.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	return eachRow(rows, each)
}

// linkOf is what the driver reports about a connection.
func linkOf(conn *pgx.Conn) (link store.Link, process uint32) {
	config := conn.Config()
	link.Prepares = config.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement && config.StatementCacheCapacity > 0
	return link, conn.PgConn().PID()
}

// Linked runs queries on one connection; see [Source].
func (s PgxSource) Linked(ctx context.Context, run func(Session, store.Link, uint32) error) error {
	return s.acquireFunc(ctx, func(pooled *pgxpool.Conn) error {
		link, process := linkOf(pooled.Conn())
		link.Connections = int(s.pool.Config().MaxConns)
		return run(PgxSession{pooled}, link, process)
	})
}
