package db

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// A guard is the statement with which a transaction makes sure that it is on the server that the fence has admitted. A direct
// connection can't change its server, so it needs the guard only once. Behind a pooler, each transaction does.

// unchecked is the name of a setting that does not exist. Asking for it fails with that name in any language, and needs no function of ours.
const unchecked = "oncebox has not checked this server"

var errUnchecked = fmt.Errorf("its server is new, and this process has not checked it yet: %w", store.ErrUnavailable)

// StartedAt returns a condition that is true on the server that has started at that time, and fails on any other.
func StartedAt(started time.Time) string {
	return fmt.Sprintf(`current_setting(CASE round(extract(epoch FROM pg_postmaster_start_time()) * 1000) WHEN %d THEN 'port' ELSE '%s' END) IS NOT NULL`,
		started.UnixMilli(), unchecked)
}

func isUnchecked(err error) bool {
	return SQLState(err) == "42704" && strings.Contains(err.Error(), unchecked)
}

const guardedKey = "oncebox.guarded"

// Guard returns the guard for a transaction on conn, if it needs one. conn is nil if the driver is not pgx.
func Guard(by *roles.Fence, conn *pgx.Conn) (guard Call, isNeeded bool) {
	admitted := by.Admitted()
	if admitted == nil || conn != nil && conn.PgConn().CustomData()[guardedKey] == admitted {
		return guard, false
	}
	return Call{SQL: `SELECT pg_backend_pid() WHERE ` + StartedAt(*admitted), Each: func(scan func(...any) error) error {
		var process int64
		err := scan(&process)
		if conn != nil && process == int64(conn.PgConn().PID()) { // a pooler makes its own number up
			conn.PgConn().CustomData()[guardedKey] = admitted
		}
		return err
	}}, true
}

// QueueGuard adds the guard to a batch that has just begun a transaction.
func (s PgxSource) QueueGuard(conn *pgx.Conn, batch *pgx.Batch) {
	if guard, isNeeded := Guard(s.fence, conn); isNeeded {
		guard.Queue(batch)
	}
}

var (
	writingWord = regexp.MustCompile(`\b(INSERT|UPDATE|DELETE)\b`)
	writing     sync.Map // the answers of anyWrites, by statement
)

// anyWrites reports whether the calls need a guard. Operators may read any server.
func anyWrites(calls []Call) bool {
	return slices.ContainsFunc(calls, func(call Call) bool {
		writes, isKnown := writing.Load(call.SQL)
		if !isKnown {
			writes = writingWord.MatchString(call.SQL)
			writing.Store(call.SQL, writes)
		}
		return writes == true
	})
}

// guarded adds the guard to the statements that begin a transaction.
func guarded(begin string, by *roles.Fence, conn *pgx.Conn) string {
	if guard, isNeeded := Guard(by, conn); isNeeded {
		return begin + ";" + guard.SQL
	}
	return begin
}

// RunGuard sends the guard in a round trip of its own, if the transaction needs one.
func (d *DB) RunGuard(ctx context.Context, on Session, conn *pgx.Conn) error {
	if guard, isNeeded := Guard(d.fence, conn); isNeeded {
		return guard.run(ctx, on)
	}
	return nil
}
