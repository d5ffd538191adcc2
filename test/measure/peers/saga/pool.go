package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/roundtrips"
)

// openPool makes the same pool for every peer.
func openPool(ctx context.Context, dsn string, size int) (*pgxpool.Pool, *roundtrips.Counter, error) {
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, nil, errors.New("ONCEBOX_POSTGRES_DSN can't be parsed") // the error would show it
	}
	trips := new(roundtrips.Counter)
	config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc)
	config.MaxConns, config.MaxConnIdleTime = int32(size), time.Hour
	// Both peers want one; a transaction of oncebox need not set it then.
	config.ConnConfig.RuntimeParams["idle_in_transaction_session_timeout"] = "38s" // as docs/deployment.md advises
	pool, err := pgxpool.NewWithConfig(ctx, config)
	return pool, trips, err
}
