package main

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// turnEvery is how often the ring goes on to its next slot, which otherwise takes a million
// messages.
const turnEvery = 150 * time.Millisecond

// nuisance is what else goes on: loads of another database, an old snapshot in this one, and a ring that turns.
type nuisance struct {
	bed     *bed
	stop    context.CancelFunc
	running sync.WaitGroup
	turns   int
}

func beginNuisance(ctx context.Context, b *bed) *nuisance {
	n := &nuisance{bed: b}
	ctx, n.stop = context.WithCancel(ctx)
	n.running.Go(func() { n.turn(ctx) })
	// A load is long for a relay that waits for it.
	n.running.Go(func() {
		n.hold(ctx, 2*time.Second, `template1`, `CREATE TEMP TABLE bulk AS SELECT generate_series(1, 1000)`)
	})
	n.running.Go(func() {
		n.hold(ctx, time.Hour, `postgres`, `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ`, `SELECT count(*) FROM account`)
	})
	return n
}

// hold opens a transaction again and again, and keeps it open for a while, or until the server goes away.
func (n *nuisance) hold(ctx context.Context, lasts time.Duration, database string, statements ...string) {
	config, err := pgx.ParseConfig(n.bed.database.Owner().Address)
	if err != nil {
		panic(err) // it is ours
	}
	config.Database = database
	for ctx.Err() == nil {
		conn, err := pgx.ConnectConfig(ctx, config)
		if err != nil {
			sleep(ctx, 100*time.Millisecond)
			continue
		}
		if _, err = conn.Exec(ctx, `BEGIN; `+strings.Join(statements, `; `)); err == nil {
			_, _ = conn.Exec(ctx, `SELECT pg_sleep($1)`, lasts.Seconds())
		}
		_ = conn.Close(context.WithoutCancel(ctx))
	}
}

// turn moves the ring on by a slot again and again.
func (n *nuisance) turn(ctx context.Context) {
	for ; ctx.Err() == nil; sleep(ctx, turnEvery) {
		_, err := n.bed.pool.Exec(ctx, `SELECT setval('oncebox.outbox_id', last_value + (1 << 20)) FROM oncebox.outbox_id`)
		if err == nil {
			n.turns++
		}
	}
}

// end stops it, and says how often slots were emptied: once for each turn, less those that
// are left.
func (n *nuisance) end() (emptied int) {
	n.stop()
	n.running.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var full int
	_ = n.bed.pool.QueryRow(ctx, `SELECT count(*) FROM pg_inherits WHERE inhparent = 'oncebox.outbox'::regclass AND pg_relation_size(inhrelid) > 0`).Scan(&full)
	return n.turns + 1 - full
}
