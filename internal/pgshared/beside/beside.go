// Package beside opens connections beside a program's pool, with the pool's settings and credentials.
//
// pgx has two families of constructors, and the older one panics at a configuration of the newer (Connect2, New2, OpenDB2).
// Such a configuration also names no host. So only this package reconnects with a program's configuration, or reads its
// address. See CONNECTION_STRATEGY.md in pgx.
package beside

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Settings returns those of a pool's next connection. The error is that of BeforeConnect, which may fetch a password.
func Settings(ctx context.Context, pool *pgxpool.Config) (*pgx.ConnConfig, error) {
	config := pool.ConnConfig.Copy()
	if pool.BeforeConnect == nil {
		return config, nil
	}
	return config, pool.BeforeConnect(ctx, config)
}

// Connect logs in as a pool would, but does not run the pool's AfterConnect. Errors are those of [Settings] and of pgx.
func Connect(ctx context.Context, pool *pgxpool.Config) (*pgx.Conn, error) {
	config, err := Settings(ctx, pool)
	if err != nil {
		return nil, err
	}
	return ConnectWith(ctx, config)
}

// ConnectWith opens a connection whose notifications go to WaitForNotification, and not to the program. Errors are those of pgx.
func ConnectWith(ctx context.Context, config *pgx.ConnConfig) (*pgx.Conn, error) {
	config = config.Copy()
	if options := config.Connect2Options; options != nil {
		options.OnNotification = nil
		return pgx.Connect2(ctx, config.Connect2String, *options)
	}
	config.OnNotification = nil
	return pgx.ConnectConfig(ctx, config)
}

// Pool returns another pool with all hooks of the first, which opens up to size connections on demand. Errors are those of pgxpool.
func Pool(ctx context.Context, like *pgxpool.Pool, size int32) (*pgxpool.Pool, error) {
	config := like.Config() // a copy
	if options := config.New2Options; options != nil {
		options.MaxConns, options.MinConns, options.MinIdleConns = size, new(int32), new(int32)
		return pgxpool.New2(ctx, config.ConnString(), *options)
	}
	config.MaxConns, config.MinConns, config.MinIdleConns = size, 0, 0
	return pgxpool.NewWithConfig(ctx, config)
}

// Close says goodbye even if ctx has ended, so that the server logs no broken connection. That takes a second at most.
func Close(ctx context.Context, conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = conn.Close(ctx) // the socket is closed in any case
}
