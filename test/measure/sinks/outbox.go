package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	// schema holds everything that a run makes in the database.
	schema = "oncebox_sinks"
	// accounts is how many ordering keys there are.
	accounts = 5000
)

// payload is what every message carries.
var payload = []byte(`{"text":"` + strings.Repeat("x", 280) + `"}`)

// ledger is the database with the outbox of a turn.
type ledger struct {
	pool *pgxpool.Pool
	*postgres.Store
}

func openLedger(ctx context.Context) (*ledger, error) {
	config, err := pgxpool.ParseConfig(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN can't be parsed")
	}
	config.MaxConns = store.Buckets + 4
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	return &ledger{pool: pool}, nil
}

func (l *ledger) drop(ctx context.Context) error {
	_, err := l.pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+schema+` CASCADE`)
	return err
}

// renew begins a turn with an empty outbox.
func (l *ledger) renew(ctx context.Context) (err error) {
	if err := l.drop(ctx); err != nil {
		return err
	}
	err = l.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: schema})
	})
	if err != nil {
		return err
	}
	l.Store, err = postgres.New(l.pool, postgres.Config{Schema: schema})
	return err
}

// fill appends messages as the library does, but many in a statement. They are visible when it
// returns.
func (l *ledger) fill(ctx context.Context, topic string, messages int) error {
	keys, buckets := make([]string, accounts), make([]int, accounts)
	for i := range keys {
		keys[i] = fmt.Sprint("account-", i)
		buckets[i] = store.Message{Key: keys[i]}.Bucket()
	}
	err := pgx.BeginFunc(ctx, l.pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `
INSERT INTO `+schema+`.outbox (xid, id, slot, bucket, message_id, topic, ordering_key, headers, payload)
SELECT xid, id, (id >> 20) & 63, ($4::int[])[account], gen_random_uuid(), $1, ($3::text[])[account], '{"correlation_id":"0123456789"}', $5
FROM (
  SELECT own.xid, nextval('`+schema+`.outbox_id') AS id, 1 + (random() * ($6 - 1))::int AS account
  FROM (SELECT pg_current_xact_id() AS xid OFFSET 0) AS own, generate_series(1, $2::int)
  OFFSET 0
) AS drawn`, topic, messages, keys, buckets, payload, accounts)
		if err != nil {
			return err
		}
		_, err = l.pool.Exec(ctx, `CHECKPOINT`) // it would come in the middle of the turn
		return err
	})
	if err != nil {
		return fmt.Errorf("fill: %w", err)
	}
	l.Wake()
	return nil
}
