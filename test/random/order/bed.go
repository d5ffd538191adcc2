package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

const role = "relay"

// bed is an outbox: a database and a topic of its own. Relays log in as a role, and the rest as the owner.
type bed struct {
	*shared
	number    int // from 0
	database  *trouble.Postgres
	pool      *pgxpool.Pool
	st        *postgres.Store
	broker    *arena
	committed atomic.Int64 // messages, at least
}

// shared is what the outboxes of a run have in common.
type shared struct {
	settings
	server  *trouble.Broker
	earlier string         // the binary of the last release's relay, if that runs too
	writing sync.WaitGroup // the outboxes whose troubles go on
}

func openBed(ctx context.Context, s *shared, number int) (b *bed, err error) {
	b = &bed{shared: s, number: number}
	defer func() {
		if err != nil {
			b.close()
		}
	}()
	if b.database, err = trouble.StartPostgres(ctx, role, true, nil); err != nil {
		return b, fmt.Errorf("start Postgres: %w", err)
	}
	if b.pool, err = b.database.Owner().Pool(ctx, int32(s.Writers+8)); err != nil {
		return b, err
	}
	for _, sql := range []string{
		`CREATE TABLE account (id int PRIMARY KEY, version bigint NOT NULL DEFAULT 0)`,
		fmt.Sprintf(`INSERT INTO account (id) SELECT generate_series(0, %d)`, s.Accounts-1),
		keptTable,
	} {
		if _, err := b.pool.Exec(ctx, sql); err != nil {
			return b, err
		}
	}
	if b.st, err = postgres.New(b.pool, postgres.Config{}); err != nil {
		return b, err
	}
	b.broker = &arena{name: s.Broker, topic: fmt.Sprint("accounts", number), server: s.server}
	return b, b.broker.with(ctx, b.broker.make)
}

func (b *bed) close() {
	if b.pool != nil {
		b.pool.Close()
	}
	if b.database != nil {
		b.database.Close()
	}
}

// versions are how many messages each account has committed.
func (b *bed) versions(ctx context.Context) ([]int64, error) {
	versions := make([]int64, b.Accounts)
	rows, err := b.pool.Query(ctx, `SELECT id, version FROM account`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var id int
		var version int64
		if err := rows.Scan(&id, &version); err != nil {
			return nil, err
		}
		versions[id] = version
	}
	return versions, rows.Err()
}

// publishedSince reports whether all is published that was older than that.
func (b *bed) publishedSince(ctx context.Context, instant time.Time) (bool, error) {
	state, err := b.st.State(ctx)
	for _, one := range state.Buckets {
		if one.Oldest >= time.Since(instant) {
			return false, err
		}
	}
	return err == nil, err
}

// invariants are what relays rely on in the tables.
func (b *bed) invariants(ctx context.Context) error {
	var early int
	err := b.pool.QueryRow(ctx, `SELECT count(*) FROM oncebox.outbox AS message
JOIN oncebox.outbox_tick AS tick ON message.xid >= tick.xid AND message.id <= tick.last_id`).Scan(&early)
	if err == nil && early > 0 {
		return fmt.Errorf("%d ids were drawn before their transaction had its number", early)
	}
	return err
}

func sum(versions []int64) (total int) {
	for _, one := range versions {
		total += int(one)
	}
	return total
}
