package postgres_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// openCounting opens a database whose committed transactions are counted if they have got a
// number.
func openCounting(t *testing.T, db *pgtest.DB) (*sql.DB, *atomic.Int64) {
	t.Helper()
	config, err := pgx.ParseConfig(db.DSN)
	require.NoError(t, err)
	counter := countingConnector{stdlib.GetConnector(*config), new(atomic.Int64)}
	pool := sql.OpenDB(counter)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	return pool, counter.assigned
}

type countingConnector struct {
	driver.Connector
	assigned *atomic.Int64
}

func (c countingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return countingConn{conn.(*stdlib.Conn), c.assigned}, nil
}

type countingConn struct {
	*stdlib.Conn
	assigned *atomic.Int64
}

func (c countingConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if query == `COMMIT` {
		if err := c.count(ctx); err != nil {
			return nil, err
		}
	}
	return c.Conn.ExecContext(ctx, query, args)
}

func (c countingConn) count(ctx context.Context) error {
	rows, err := c.QueryContext(ctx, `SELECT 1 WHERE pg_current_xact_id_if_assigned() IS NOT NULL`, nil)
	if err != nil {
		return err
	}
	row := make([]driver.Value, 1)
	if err := rows.Next(row); err == nil {
		c.assigned.Add(1)
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	return rows.Close()
}
