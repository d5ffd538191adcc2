package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// NewTrip begins a transaction that takes one round trip. Each statement sees what was committed before it, whatever the session's default is.
func NewTrip(settings string, args ...any) *pgx.Batch {
	trip := new(pgx.Batch)
	trip.Queue(`BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE`)
	trip.Queue(settings, args...)
	return trip
}

// sentKey names the statements that a connection has run in trips, among its custom data.
const sentKey = "oncebox trips"

// Commit sends a result of [NewTrip]. pgx prepares all new statements of a batch before it runs the first, and that waits for locked
// tables. So the settings go ahead of such statements, or their lock_timeout would not apply.
func Commit(ctx context.Context, pool *pgxpool.Pool, trip *pgx.Batch) error {
	trip.Queue(`COMMIT`)
	return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) (err error) {
		kept, rest := conn.Conn().PgConn().CustomData(), trip.QueuedQueries
		sent, has := kept[sentKey].(map[string]bool)
		if !has {
			sent = make(map[string]bool)
			kept[sentKey] = sent
		}
		if slices.ContainsFunc(rest, func(one *pgx.QueuedQuery) bool { return !sent[one.SQL] }) {
			for range 2 {
				if err == nil {
					_, err = conn.Exec(ctx, rest[0].SQL, rest[0].Arguments...)
				}
				rest = rest[1:]
			}
		}
		if err == nil {
			err = conn.SendBatch(ctx, &pgx.Batch{QueuedQueries: rest}).Close()
		}
		for _, one := range trip.QueuedQueries {
			sent[one.SQL] = err == nil // after an error pgx prepares them again
		}
		if conn.Conn().PgConn().TxStatus() == 'E' {
			_, _ = conn.Exec(ctx, `ROLLBACK`) // otherwise the pool closes the connection
		}
		return err
	})
}

// Impatient is a setting that keeps a locked table from taking a connection away from other topics.
const Impatient = `set_config('lock_timeout', '250', true)`

// Locked returns an error only if a table, whose name is quoted, is locked against reading. The caller's own statements meet any other.
func Locked(ctx context.Context, pool *pgxpool.Pool, table string) error {
	if _, err := pool.Exec(ctx, `SELECT `+Impatient+`; LOCK `+table+` IN ACCESS SHARE MODE`); IsLocked(err) { // one text is one transaction
		return fmt.Errorf("table %s is locked: %w", table, err)
	}
	return nil
}

// IsLocked reports whether a statement has given up waiting for a lock.
func IsLocked(err error) bool {
	refusal, is := errors.AsType[*pgconn.PgError](err)
	return is && refusal.Code == "55P03"
}
