package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// schema holds everything a run makes; it is dropped at the end.
const schema = "oncebox_sweep_bench"

// billing is the writers' consumer.
var billing = store.Consumer{Name: "billing", Retention: 7 * 24 * time.Hour}

// bed is a fresh schema with expired claims.
type bed struct {
	pool  *pgxpool.Pool
	store *postgres.Store
}

func openBed(ctx context.Context, s settings, timed bool) (*bed, error) {
	config, err := pgxpool.ParseConfig(s.dsn)
	if err != nil {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN is no address of a Postgres")
	}
	config.MaxConns = int32(s.writers) + 4
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	b := &bed{pool: pool}
	if b.store, err = postgres.New(pool, postgres.Config{Schema: schema}); err == nil {
		err = b.fill(ctx, s.expired, timed)
	}
	if err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

func (b *bed) fill(ctx context.Context, expired int, timed bool) error {
	if _, err := b.pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+schema+` CASCADE`); err != nil {
		return err
	}
	err := b.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: schema})
	})
	if err != nil {
		return err
	}
	now := time.Now()
	if err := b.store.ReportConsumer(ctx, store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now, Clock: now}); err != nil {
		return err
	}
	claims := `INSERT INTO ` + schema + `.inbox (at, consumer, claim_id) SELECT now() - interval '8 days', 1, gen_random_uuid() FROM generate_series(1, $1)`
	if timed {
		day := now.Add(-40 * 24 * time.Hour).UTC().Truncate(24 * time.Hour)
		claims = fmt.Sprintf(`INSERT INTO %s.inbox_day_%d (at, consumer, claim_id)
			SELECT now() - interval '40 days', 1, (lpad(to_hex(%d + n %% 80000000), 12, '0') || substr(md5(n::text), 1, 20))::uuid
			FROM generate_series(1, $1) AS n`, schema, day.Unix()/86400%64, day.UnixMilli())
	}
	for _, one := range []struct {
		sql  string
		args []any
	}{
		{`UPDATE ` + schema + `.consumer SET since = '-infinity'`, nil},
		{`CREATE TABLE ` + schema + `.effect (order_id bigint NOT NULL, body text NOT NULL)`, nil},
		{claims, []any{expired}},
		{`VACUUM (ANALYZE) ` + schema + `.inbox`, nil},
		{`CHECKPOINT`, nil},
	} {
		if _, err := b.pool.Exec(ctx, one.sql, one.args...); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return nil
}

func (b *bed) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, _ = b.pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+schema+` CASCADE`) // the next run does it, too
	b.pool.Close()
}
