package db

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/namespace"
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

// Spare runs statements that can wait; see [Source].
func (d *DB) Spare(ctx context.Context, run func(Session) error) error {
	return d.source.Spare(ctx, run)
}

// Dedicated lends a connection for a long time; see [Source].
func (d *DB) Dedicated(ctx context.Context, use func(*pgx.Conn) error) error {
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
func (s PgxSource) Dedicated(ctx context.Context, use func(*pgx.Conn) error) error {
	config := s.pool.Config() // a copy
	if namespace.Of(s.pool).Name == "" {
		return connectAside(ctx, config.ConnConfig, config.BeforeConnect, use)
	}
	if config.MaxConns < leastToLend {
		return errSmallShare
	}
	return s.acquireFunc(ctx, func(pooled *pgxpool.Conn) error {
		defer hangUp(ctx, pooled.Conn())
		return use(pooled.Conn())
	})
}

// Dedicated connects beside the pool, with the settings of one of its connections. Only pgx's driver reveals them.
func (s SQLSource) Dedicated(ctx context.Context, use func(*pgx.Conn) error) error {
	conn, err := s.DB.Conn(ctx)
	if err != nil {
		return err
	}
	var config *pgx.ConnConfig
	err = conn.Raw(func(driven any) error {
		pgxs, is := driven.(interface{ Conn() *pgx.Conn })
		if !is {
			return errOtherDriver
		}
		config = pgxs.Conn().Config() // a copy
		return nil
	})
	if err = errors.Join(err, conn.Close()); err != nil {
		return err
	}
	return connectAside(ctx, config, nil, use)
}

// connectAside calls before, if there is one: it may fetch a password.
func connectAside(ctx context.Context, config *pgx.ConnConfig, before func(context.Context, *pgx.ConnConfig) error, use func(*pgx.Conn) error) error {
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if before != nil {
		if err := before(connecting, config); err != nil {
			return err
		}
	}
	config.OnNotification = nil // it is the program's, or that of another connection
	conn, err := pgx.ConnectConfig(connecting, config)
	if err != nil {
		return err
	}
	defer hangUp(ctx, conn)
	return use(conn)
}

// hangUp says goodbye even if ctx has ended, so that the server logs no broken connection.
func hangUp(ctx context.Context, conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = conn.Close(ctx) // the socket is closed in any case
}
