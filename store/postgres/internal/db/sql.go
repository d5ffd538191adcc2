package db

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// SQLSource is a [Source] on database/sql.
type SQLSource struct {
	DB    *sql.DB
	Fence *roles.Fence
}

// Query runs statements outside of a transaction; see [Source].
func (s SQLSource) Query(_ context.Context, run func(Session) error) error {
	return run(reader{SQLSession{s.DB}, s.Pipeline})
}

// Transaction commits if run returns nil; see [Source].
func (s SQLSource) Transaction(ctx context.Context, run func(Session) error) error {
	return s.transaction(ctx, beginAlongIndexes, run)
}

// transaction uses no [sql.Tx], whose BEGIN can't take settings along.
//
// Invariant: the connection goes back to the pool only if its transaction is known to have ended.
func (s SQLSource) transaction(ctx context.Context, begin string, run func(Session) error) (err error) {
	conn, err := s.begin(ctx, guarded(begin, s.Fence, nil))
	if err != nil {
		return err
	}
	committed := false
	defer func() {
		if !committed {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), DefaultEndTimeout)
			defer cancel()
			if _, failed := conn.ExecContext(ending, `ROLLBACK`); failed != nil || SQLState(err) == ReadOnlyTransaction {
				Discard(ending, conn)
			}
		}
		_ = conn.Close() // gives it back
	}()
	if err := run(SQLSession{conn}); err != nil {
		return err
	}
	_, err = conn.ExecContext(ctx, `COMMIT`)
	committed = err == nil
	return err
}

// begin passes over idle connections that turn out to be broken, as [sql.DB.BeginTx] does.
func (s SQLSource) begin(ctx context.Context, begin string) (*sql.Conn, error) {
	for left := s.DB.Stats().Idle; ; left-- {
		conn, err := s.DB.Conn(ctx)
		if err != nil {
			return nil, err
		}
		if _, err = conn.ExecContext(ctx, begin); err == nil {
			return conn, nil
		}
		Discard(ctx, conn)
		if left <= 0 || !errors.Is(err, driver.ErrBadConn) {
			return nil, err
		}
	}
}

// CloseReadOnly closes the connection that was given back last if nothing can be written on it:
// database/sql can keep it for ever.
func (s SQLSource) CloseReadOnly(ctx context.Context) {
	conn, err := s.DB.Conn(ctx)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	var only string
	if conn.QueryRowContext(ctx, `SELECT current_setting('transaction_read_only')`).Scan(&only) != nil || only != "on" {
		return
	}
	Discard(ctx, conn)
}

// Discard closes a connection instead of giving it back.
func Discard(ctx context.Context, conn *sql.Conn) {
	_ = conn.Raw(func(driven any) error {
		if pooled, is := driven.(interface{ Conn() *pgx.Conn }); is { // a pool of pgx below would keep it
			_ = pooled.Conn().Close(ctx)
		}
		return driver.ErrBadConn // which makes database/sql close it
	})
}

// Pipeline runs the calls in one transaction; see [Source].
func (s SQLSource) Pipeline(ctx context.Context, calls ...Call) error {
	first := begin
	if lackSettings(calls) {
		first = beginAlongIndexes
	}
	if !anyWrites(calls) {
		s.Fence = nil
	}
	return s.transaction(ctx, first, func(on Session) error { return Run(ctx, on, calls...) })
}

// SQLSession is a session on a database or a transaction of database/sql.
type SQLSession struct{ On SQLQuerier }

// SQLQuerier is a database, a connection or a transaction of database/sql.
type SQLQuerier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Run runs the calls one by one.
func (s SQLSession) Run(ctx context.Context, calls ...Call) error { return Run(ctx, s, calls...) }

// Exec runs a statement, and returns how many rows it has affected.
func (s SQLSession) Exec(ctx context.Context, query string, args []any) (int64, error) {
	result, err := s.On.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// Row reads the first row, or fails with [ErrNoRows].
func (s SQLSession) Row(ctx context.Context, query string, args []any, into ...any) error {
	return s.On.QueryRowContext(ctx, query, args...).Scan(readable(into)...)
}

// Rows calls each for every row, or until it returns [ErrEnough].
func (s SQLSession) Rows(ctx context.Context, query string, args []any, each func(func(...any) error) error) error {
	rows, err := s.On.QueryContext(ctx, query, args...) //nolint:sqlclosecheck // it misses the defer, since scan captures rows
	if err != nil {
		return err
	}
	defer rows.Close()
	scan := func(into ...any) error { return rows.Scan(readable(into)...) }
	for rows.Next() {
		switch err := each(scan); {
		case errors.Is(err, ErrEnough):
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

// Linked runs queries on one connection; see [Source].
func (s SQLSource) Linked(ctx context.Context, run func(Session, store.Link, uint32) error) error {
	conn, err := s.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // gives it back
	var link store.Link
	var process uint32
	err = conn.Raw(func(driver any) error {
		if pgxs, is := driver.(interface{ Conn() *pgx.Conn }); is { // other drivers don't expose it
			link, process = linkOf(pgxs.Conn())
		}
		return nil
	})
	if err != nil {
		return err
	}
	link.Connections = s.DB.Stats().MaxOpenConnections
	return run(SQLSession{conn}, link, process)
}
