package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

type sqlSource struct{ db *sql.DB }

func (s sqlSource) query(_ context.Context, run func(session) error) error {
	return run(sqlSession{s.db})
}

func (s sqlSource) transaction(ctx context.Context, run func(session) error) (err error) {
	tx, err := s.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = tx.Rollback() // the first error is the one to report
			if sqlState(err) == readOnlyTransaction {
				s.closeReadOnly(ctx)
			}
		}
	}()
	if err := run(sqlSession{tx}); err != nil {
		return err
	}
	return tx.Commit()
}

// closeReadOnly closes the connection that was given back last if nothing can be written on it, as release
// of a [unit] does: database/sql can keep it for ever.
func (s sqlSource) closeReadOnly(ctx context.Context) {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	var only string
	if conn.QueryRowContext(ctx, `SELECT current_setting('transaction_read_only')`).Scan(&only) != nil || only != "on" {
		return
	}
	discard(ctx, conn)
}

// discard closes a connection instead of giving it back.
func discard(ctx context.Context, conn *sql.Conn) {
	_ = conn.Raw(func(driven any) error {
		if pooled, is := driven.(interface{ Conn() *pgx.Conn }); is { // a pool of pgx below would keep it
			_ = pooled.Conn().Close(ctx)
		}
		return driver.ErrBadConn // which makes database/sql close it
	})
}

func (s sqlSource) pipeline(ctx context.Context, calls ...call) error {
	return s.transaction(ctx, func(on session) error {
		return on.(sqlSession).run(ctx, calls...)
	})
}

// sqlSession is a session on a database or a transaction of database/sql.
type sqlSession struct{ on sqlQuerier }

type sqlQuerier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// run runs the calls one by one.
func (s sqlSession) run(ctx context.Context, calls ...call) error {
	for _, one := range calls {
		var err error
		if one.each != nil {
			err = s.rows(ctx, one.sql, one.args, one.each)
		} else {
			_, err = s.exec(ctx, one.sql, one.args)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s sqlSession) exec(ctx context.Context, query string, args []any) (int64, error) {
	result, err := s.on.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (s sqlSession) row(ctx context.Context, query string, args []any, into ...any) error {
	return s.on.QueryRowContext(ctx, query, args...).Scan(readable(into)...)
}

func (s sqlSession) rows(ctx context.Context, query string, args []any, each func(func(...any) error) error) error {
	rows, err := s.on.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	scan := func(into ...any) error { return rows.Scan(readable(into)...) }
	for rows.Next() {
		switch err := each(scan); {
		case errors.Is(err, errEnough):
			return rows.Close()
		case err != nil:
			return err
		}
	}
	return rows.Err()
}

// readable adapts scan targets to every driver: lib/pq returns a UUID's text as bytes, which pgtype can't scan.
func readable(into []any) []any {
	for i, one := range into {
		if id, is := one.(*pgtype.UUID); is {
			into[i] = textUUID{id}
		}
	}
	return into
}

type textUUID struct{ *pgtype.UUID }

func (u textUUID) Scan(from any) error {
	if text, is := from.([]byte); is {
		from = string(text)
	}
	return u.UUID.Scan(from)
}
