package db

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/pgshared/beside"
)

// ErrNoSpare means that a query would have taken the pool's last connection.
var ErrNoSpare = errors.New("pool has no connection to spare")

const (
	// leastToLend is the smallest share of a budget of connections that can do without one.
	leastToLend = 8
	// connectTimeout bounds the login of a dedicated connection.
	connectTimeout = 30 * time.Second
)

var (
	errOtherDriver = fmt.Errorf("%w: the driver is not pgx", errors.ErrUnsupported)
	errSmallShare  = fmt.Errorf("%w: the database's share of shards.Config.Connections is less than %d", errors.ErrUnsupported, leastToLend)
)

// Listener is the part of a [pgx.Conn] that a dedicated connection offers.
type Listener interface {
	PgConn() *pgconn.PgConn
	WaitForNotification(ctx context.Context) (*pgconn.Notification, error)
}

// Spare runs statements that can wait; see [Source].
func (d *DB) Spare(ctx context.Context, run func(Session) error) error {
	return d.source.Spare(ctx, run)
}

// Dedicated lends a connection for a long time; see [Source].
func (d *DB) Dedicated(ctx context.Context, use func(Listener) error) error {
	return d.source.Dedicated(ctx, use)
}

// Spare runs statements that can wait; see [Source].
func (s PgxSource) Spare(ctx context.Context, run func(Session) error) error {
	if now := s.pool.Stat(); now.MaxConns()-now.AcquiredConns()-now.ConstructingConns() < 2 {
		return ErrNoSpare
	}
	return s.Query(ctx, run)
}

// Spare runs statements that can wait; see [Source].
func (s SQLSource) Spare(ctx context.Context, run func(Session) error) error {
	if now := s.DB.Stats(); now.MaxOpenConnections > 0 && now.MaxOpenConnections-now.InUse < 2 {
		return ErrNoSpare
	}
	return s.Query(ctx, run)
}

// Dedicated connects beside the pool, unless that is from package shards, whose budget covers all connections.
func (s PgxSource) Dedicated(ctx context.Context, use func(Listener) error) error {
	config := s.pool.Config()
	if namespace.Of(s.pool).Name == "" {
		return lend(ctx, use, func(ctx context.Context) (Listener, error) { return beside.Connect(ctx, config) })
	}
	if config.MaxConns < leastToLend {
		return errSmallShare
	}
	return s.acquireFunc(ctx, func(pooled *pgxpool.Conn) error {
		defer beside.Close(ctx, pooled.Conn().PgConn())
		return use(pooled.Conn())
	})
}

// Dedicated connects beside the pool, with the settings of one of its connections. Only pgx's driver reveals them.
//
// Their password may have expired, and only the pool can run the hook that fetches a new one. So after a refused login, Dedicated takes over
// a connection of the pool. That is the second choice, because the program may have set something in that session.
func (s SQLSource) Dedicated(ctx context.Context, use func(Listener) error) error {
	var config *pgx.ConnConfig
	err := s.onPgx(ctx, func(conn *pgx.Conn) error {
		config = conn.Config()
		return nil
	})
	if err != nil {
		return err
	}
	return lend(ctx, use, func(ctx context.Context) (Listener, error) {
		const refusedLogin = "28" // a class of SQLSTATEs
		conn, err := beside.ConnectWith(ctx, config)
		if strings.HasPrefix(SQLState(err), refusedLogin) && config.Connect2Options == nil { // those options include the hook
			return s.takeOver(ctx)
		}
		return conn, err
	})
}

// onPgx calls use with a connection of the pool, or fails with errOtherDriver.
func (s SQLSource) onPgx(ctx context.Context, use func(*pgx.Conn) error) error {
	conn, err := s.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // gives it back
	return conn.Raw(func(raw any) error {
		ofPgx, ok := raw.(interface{ Conn() *pgx.Conn })
		if !ok {
			return errOtherDriver
		}
		return use(ofPgx.Conn())
	})
}

// lend opens a connection for one use.
func lend(ctx context.Context, use func(Listener) error, open func(context.Context) (Listener, error)) error {
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := open(connecting)
	if err != nil {
		return err
	}
	defer beside.Close(ctx, conn.PgConn())
	return use(conn)
}
