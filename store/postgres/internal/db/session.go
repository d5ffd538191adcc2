package db

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/store"
)

// Session runs statements on a pool or in one transaction, for the code that pgx and database/sql share.
type Session interface {
	Exec(ctx context.Context, sql string, args []any) (affected int64, err error)
	Row(ctx context.Context, sql string, args []any, into ...any) error
	Rows(ctx context.Context, sql string, args []any, each func(scan func(into ...any) error) error) error
}

// Source hands out sessions: one for a single query, or one that is a transaction.
type Source interface {
	Query(ctx context.Context, run func(Session) error) error
	Transaction(ctx context.Context, run func(Session) error) error
	// Pipeline runs the calls in one transaction, and in one round trip if the driver can. All are sent
	// before the first answer is read, so only the server can stop what comes after.
	Pipeline(ctx context.Context, calls ...Call) error
	// Linked runs queries on one connection. It passes the connection's properties, and the backend
	// process ID that the driver reports, or 0.
	Linked(ctx context.Context, run func(on Session, link store.Link, process uint32) error) error
	// Spare is Query, but returns [ErrNoSpare] rather than take the pool's last connection or wait for one.
	Spare(ctx context.Context, run func(Session) error) error
	// Dedicated calls use with a connection that is closed afterwards. The error wraps [errors.ErrUnsupported] if
	// the source can never offer one.
	Dedicated(ctx context.Context, use func(Listener) error) error
}

// ActAsLogin is an expression that undoes SET ROLE until the transaction ends. Postgres lets only a role with the rights of a session's
// login see or signal that session. The statement's tables and functions are still checked against the role with which it began.
const ActAsLogin = `set_config('role', 'none', true)`

// Call is one statement of a pipeline.
type Call struct {
	SQL  string
	Args []any
	Each func(scan func(into ...any) error) error // called for each row; nil if there are none
	// Needless reports whether the answers so far make the call unnecessary. It is asked only if calls run one by one.
	// Optional.
	Needless func() bool
	// Searches marks an UPDATE or DELETE in a handler's transaction, which must not scan its table; see plans.go.
	Searches bool
}

// Queue adds the call to a batch of pgx.
func (c Call) Queue(batch *pgx.Batch) {
	if c.Searches {
		batch.Queue(KeepScans)
		defer batch.Queue(RestoreScans)
	}
	queued := batch.Queue(c.SQL, c.Args...)
	if each := c.Each; each != nil {
		queued.Fn = func(results pgx.BatchResults) error {
			rows, _ := results.Query() //nolint:sqlclosecheck // eachRow closes them, and returns their error
			return eachRow(rows, each)
		}
	}
}

// Run runs the calls one by one.
func Run(ctx context.Context, on Session, calls ...Call) error {
	for _, one := range calls {
		if one.Needless != nil && one.Needless() {
			continue
		}
		if err := one.run(ctx, on); err != nil {
			return err
		}
	}
	return nil
}

func (c Call) run(ctx context.Context, on Session) error {
	switch _, onPgx := on.(PgxSession); {
	case c.Searches && onPgx:
		return c.replanned().run(ctx, on)
	case c.Searches:
		c.Searches = false
		return Run(ctx, on, Call{SQL: KeepScans}, c, Call{SQL: RestoreScans})
	case c.Each != nil:
		return on.Rows(ctx, c.SQL, c.Args, c.Each)
	}
	_, err := on.Exec(ctx, c.SQL, c.Args)
	return err
}

// NoteRow returns a row callback that sets there.
func NoteRow(there *bool) func(func(...any) error) error {
	return func(func(...any) error) error { *there = true; return nil }
}

// ErrEnough ends the rows of a call; the rest of them is dropped.
var ErrEnough = errors.New("enough rows")

// SkipRow is the row callback of a call whose rows are not needed.
func SkipRow(func(...any) error) error { return nil }

// ExecAll runs statements without arguments, up to the first that fails.
func ExecAll(ctx context.Context, on Session, statements ...string) error {
	for _, one := range statements {
		if _, err := on.Exec(ctx, one, nil); err != nil {
			return err
		}
	}
	return nil
}
