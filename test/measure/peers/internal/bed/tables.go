package bed

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
)

// Tables says what a consumer needs in the database.
type Tables struct {
	// Schema gets oncebox's tables; one of that name is dropped first. It is the search path, and needs no quotes. Required.
	Schema string
	// Create makes the handler's tables. Required.
	Create string
	// Connections is the size of the pool. Required.
	Connections int
	// Lazy opens connections when they are needed. By default all are open from the start.
	Lazy bool
	// Far delays each round trip of the pool, as a network does.
	Far bool
}

// Latency is what a simulated network adds to a round trip, at least.
const Latency = time.Millisecond

// NewTables makes empty tables, and returns a pool whose round trips are counted. The caller closes it.
func (b *Bed) NewTables(ctx context.Context, tables Tables) (*pgxpool.Pool, error) {
	config := b.Admin.Config()
	config.MaxConns, config.MinConns = int32(tables.Connections), int32(tables.Connections)
	if tables.Lazy {
		config.MinConns = 1
	}
	config.ConnConfig.RuntimeParams["idle_in_transaction_session_timeout"] = "38s" // as docs/deployment.md advises
	config.ConnConfig.RuntimeParams["search_path"] = tables.Schema
	trips := &b.near
	if tables.Far {
		trips = &b.far
	}
	config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	if err := b.prepare(ctx, pool, tables); err != nil {
		pool.Close()
		return nil, fmt.Errorf("make tables: %w", err)
	}
	return pool, nil
}

func (b *Bed) prepare(ctx context.Context, pool *pgxpool.Pool, tables Tables) error {
	var all []*pgxpool.Conn
	defer func() {
		for _, conn := range all {
			conn.Release()
		}
	}()
	for range pool.Config().MinConns {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		all = append(all, conn)
	}
	if err := b.DropTables(ctx, tables.Schema); err != nil {
		return err
	}
	b.schemas[tables.Schema] = true
	conn := all[0].Conn()
	if err := migrations.Up(ctx, conn, migrations.Options{Schema: tables.Schema}); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, tables.Create)
	if err == nil && b.durable {
		_, err = conn.Exec(ctx, `CHECKPOINT`) // it would come in the middle of the turn
	}
	return err
}

// DropTables drops a schema before the run ends, so that autovacuum does not work on it during another turn.
func (b *Bed) DropTables(ctx context.Context, schema string) error {
	delete(b.schemas, schema)
	_, err := b.Admin.Exec(ctx, `DROP SCHEMA IF EXISTS `+schema+` CASCADE`)
	return err
}
