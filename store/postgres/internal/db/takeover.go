package db

import (
	"context"
	"database/sql/driver"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// takenOver is a session that has left its pool.
type takenOver struct {
	conn *pgconn.PgConn
	last *pgconn.Notification
}

func (t *takenOver) PgConn() *pgconn.PgConn { return t.conn }

func (t *takenOver) WaitForNotification(ctx context.Context) (*pgconn.Notification, error) {
	err := t.conn.WaitForNotification(ctx)
	return t.last, err
}

// takeOver removes an open connection from the pool, which replaces it on demand. The pool must not be from Connect2.
func (s SQLSource) takeOver(ctx context.Context) (Listener, error) {
	var session *pgconn.HijackedConn
	err := s.onPgx(ctx, func(conn *pgx.Conn) (err error) {
		if err := conn.PgConn().SyncConn(ctx); err != nil {
			return err
		}
		if session, err = conn.PgConn().Hijack(); err != nil {
			return err
		}
		// Hijack leaves this channel open. A pgxpool under database/sql would wait 15 s for it, and be one connection short.
		select {
		case <-conn.PgConn().CleanupDone():
		default:
			close(conn.PgConn().CleanupDone())
		}
		return driver.ErrBadConn // makes database/sql forget the connection
	})
	if session == nil {
		return nil, err
	}
	taken := new(takenOver)
	session.Config = session.Config.Copy()
	session.Config.OnNotification = func(_ *pgconn.PgConn, heard *pgconn.Notification) { taken.last = heard }
	taken.conn, err = pgconn.Construct(session)
	return taken, err
}
