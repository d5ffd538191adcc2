package shop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
)

// postgresVariable names the database.
const postgresVariable = "ONCEBOX_POSTGRES_DSN"

// Open creates an example's tables in a new schema, so that it can be rerun, and calls produce to send the orders.
// brokerVariable names the environment variable with the broker's address.
func Open(ctx context.Context, example, brokerVariable string, produce func(context.Context, *Books) error) (*Books, error) {
	for _, variable := range []string{postgresVariable, brokerVariable} {
		if os.Getenv(variable) == "" {
			return nil, fmt.Errorf("%s is not set; run this by `make example`, as the README beside it says: that starts the servers", variable)
		}
	}
	b := &Books{Schema: fmt.Sprint("example_", example, "_", time.Now().UnixNano())}
	config, err := pgxpool.ParseConfig(os.Getenv(postgresVariable))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", postgresVariable, err)
	}
	config.ConnConfig.RuntimeParams["search_path"] = b.Schema
	if b.Pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return nil, fmt.Errorf("open pool: %w", err)
	}
	if err := b.Pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return b.prepare(ctx, conn.Conn()) }); err != nil {
		return nil, errors.Join(fmt.Errorf("make tables: %w", err), b.Close())
	}
	if err := produce(ctx, b); err != nil {
		return nil, errors.Join(fmt.Errorf("produce: %w", err), b.Close())
	}
	return b, nil
}

// prepare creates oncebox's tables and the invoice table.
func (b *Books) prepare(ctx context.Context, conn *pgx.Conn) error {
	if err := migrations.Up(ctx, conn, migrations.Options{Schema: b.Schema}); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, `CREATE TABLE invoice (number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, order_id text NOT NULL)`)
	return err
}

// Close drops the tables.
func (b *Books) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	defer b.Pool.Close()
	if _, err := b.Pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+b.Schema+` CASCADE`); err != nil {
		return fmt.Errorf("drop tables: %w", err)
	}
	return nil
}
