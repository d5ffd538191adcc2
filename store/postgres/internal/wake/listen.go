package wake

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// subscribeTimeout bounds the statements before a listener waits.
const subscribeTimeout = 10 * time.Second

var errPooled = fmt.Errorf("%w: the connection goes through a pooler", errors.ErrUnsupported)

// Listen calls heard once it listens, and then for each wake-up, until ctx ends or the connection fails. The error
// wraps [errors.ErrUnsupported] if trying again is of no use.
func Listen(ctx context.Context, on *db.DB, heard func()) error {
	return on.Dedicated(ctx, func(conn db.Listener) error {
		err := subscribe(ctx, conn.PgConn(), addressOf(on.Schema))
		for err == nil {
			heard()
			_, err = conn.WaitForNotification(ctx)
		}
		return err
	})
}

const (
	readProcess = `SELECT pg_backend_pid()`
	// listen lets the session be idle for ever. Servers before 14 lack the setting.
	listen = `
SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'idle_session_timeout';
LISTEN %s`
	// announce comes last, so that a sender that sees the lock is heard.
	announce = `SELECT pg_advisory_lock_shared(%d)`
)

// subscribe refuses a pooler, which makes up the process ID that it reports at login.
//
// Invariant: nothing is left in the session before that, not even a prepared statement. A pooler in transaction mode
// would pass it on to its other clients.
func subscribe(ctx context.Context, conn *pgconn.PgConn, at address) error {
	ctx, cancel := context.WithTimeout(ctx, subscribeTimeout)
	defer cancel()
	process := conn.ExecParams(ctx, readProcess, nil, nil, nil, nil).Read()
	if process.Err != nil {
		return process.Err
	}
	if len(process.Rows) == 0 || string(process.Rows[0][0]) != fmt.Sprint(conn.PID()) {
		return errPooled
	}
	for _, sql := range []string{fmt.Sprintf(listen, at.channel), fmt.Sprintf(announce, at.lock)} {
		if err := conn.Exec(ctx, sql).Close(); err != nil {
			return unsupportedIfRefused(err)
		}
	}
	return nil
}

// unsupportedIfRefused recognises a server that speaks Postgres's protocol and has no LISTEN.
func unsupportedIfRefused(err error) error {
	if db.SQLState(err) == "0A000" {
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	return err
}
