package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

var (
	errMayHaveSwitched   = fmt.Errorf("%w: the handler may have switched roles, which the next run checks", store.ErrConflict)
	errMayHaveDeadlocked = fmt.Errorf("%w: the server has counted a deadlock", store.ErrConflict)
)

func (u *sqlUnit) commitAfter(ctx context.Context, last []db.Call) error {
	if _, err := u.Done(0); err != nil {
		return errors.Join(err, u.Rollback(ctx))
	}
	u.before = last
	err := u.Commit(ctx)
	if u.unchecked.Load() && db.SQLState(err) == db.InsufficientPrivilege {
		return errMayHaveSwitched
	}
	return err
}

// serverError is the last error that a connection has got from its server.
type serverError struct {
	pgconn.PgError
	// at tells it from an earlier one with the same text, since each has its own memory.
	at unsafe.Pointer
}

// lastError reads what database/sql does not show. pgx decodes every error into one field of the connection, which has no accessor; see
// pgproto3.Frontend. known is false for another driver, and if a later pgx has no such field.
func (u *sqlUnit) lastError() (last serverError, known bool) {
	u.onPgx(func(conn *pgconn.PgConn) {
		kept := reflect.ValueOf(conn.Frontend()).Elem().FieldByName("errorResponse")
		if known = kept.IsValid() && kept.Type() == reflect.TypeFor[pgproto3.ErrorResponse](); known {
			text := func(name string) string { return kept.FieldByName(name).String() }
			last.Code, last.Message, last.Routine = text("Code"), text("Message"), text("Routine")
			last.Severity, last.SeverityUnlocalized, last.at = text("Severity"), text("SeverityUnlocalized"), kept.FieldByName("Code").UnsafePointer()
		}
	})
	return last, known
}

// failure rolls the handler's writes back, if it has to ask the server.
func (u *sqlUnit) failure(ctx context.Context) error {
	last, known := u.lastError() // the next statement may replace it
	switch busy := u.isBusy(); {
	case u.wasEnded(ctx):
		return errEnded
	case u.unchecked.Load():
		return errMayHaveSwitched
	case busy, !u.tx.guarded.Load() && !u.tx.used.Load(), known && last.at == u.earlier.at:
		return nil // open rows are not the cause of a failure
	case !known, last.Code == db.InFailedTransaction: // a later statement of the handler has hidden the cause
		return u.unseenFailure(ctx)
	case !isTrouble(&last.PgError):
		return handlersFault(u.level, &last.PgError)
	case last.Code == db.InsufficientPrivilege && !db.Raised(&last.PgError): // the handler may have taken a tenant's role, which is meant to lack rights
		return unavailable.ErrUnseen
	}
	return asTrouble(&last.PgError)
}

// Where a handler's errors can't be seen, the server still counts deadlocks. A session adds its own to the count of its
// database only between transactions. So the count is read in a transaction that is chained to the handler's, and again after that.
//
// Another session may add one in that moment. The request has been rolled back, so it is safe to run it again then too.
const (
	rollBackAndChain = `ROLLBACK AND CHAIN`
	countDeadlocks   = `SELECT pg_stat_get_db_deadlocks(oid) FROM pg_database, pg_stat_force_next_flush() WHERE datname = current_database()`
)

// unseenFailure finds no deadlock on a server that does not count them, or hides the count.
func (u *sqlUnit) unseenFailure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	var unseen error
	if _, err := u.tx.ExecContext(ctx, `SELECT`); err != nil { // it is aborted, or the handler has rolled it back
		unseen = unavailable.ErrUnseen
	}
	before, known := u.deadlocksOfOthers(ctx)
	if !known {
		return unseen // Rollback reports a broken connection
	}
	var after int64
	err := u.undo()
	if err == nil {
		err = u.conn.QueryRowContext(ctx, countDeadlocks).Scan(&after)
	}
	if after > before {
		return errMayHaveDeadlocked
	}
	return cmp.Or(db.Unavailable("roll back", err), unseen)
}

func (u *sqlUnit) deadlocksOfOthers(ctx context.Context) (count int64, known bool) {
	u.tx.close()
	_, err := u.tx.ExecContext(ctx, rollBackAndChain)
	if err == nil {
		err = u.tx.QueryRowContext(ctx, countDeadlocks).Scan(&count)
	}
	return count, err == nil
}
