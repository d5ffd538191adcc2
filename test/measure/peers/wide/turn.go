package main

import (
	"context"
	"errors"
	"net/url"
	"os"
	"runtime"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// connections is the size of each pool, as with oncebox.Postgres.
const connections = 16

// bench is what all turns share.
type bench struct {
	*bed.Bed
	server  url.URL // of Postgres
	network *network

	scale             float64
	untimed           int // the warm-up of each turn
	command, profiles string
}

func openBench(ctx context.Context, volatile bool) (*bench, error) {
	servers, err := bed.Open(ctx, "wide", volatile)
	if err != nil {
		return nil, err
	}
	server, err := url.Parse(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil || server.Host == "" {
		return nil, errors.Join(errors.New("ONCEBOX_POSTGRES_DSN: must be a URL with a host"), servers.Close(ctx))
	}
	proxy, err := openNetwork(ctx, server.Host)
	if err != nil {
		return nil, errors.Join(err, servers.Close(ctx))
	}
	return &bench{Bed: servers, server: *server, network: proxy}, nil
}

func (b *bench) close(ctx context.Context) error { return errors.Join(b.network.Close(), b.Close(ctx)) }

// turn is one run of a way.
type turn struct {
	*bench
	*stopwatch
	dsn string
	// pool is for baselines and for the books. Services open their own.
	pool          *pgxpool.Pool
	lost, doubled int
}

// result is what a turn has shown. Round trips are counted only across the network.
type result struct {
	rate, trips   float64
	lost, doubled int
}

// playTurn runs a way on a new database. It writes a CPU profile if that has a name.
func (b *bench) playTurn(ctx context.Context, c *contest, play way, profile string) (_ result, err error) {
	database, address := b.NewName(), b.server
	if _, err := b.Admin.Exec(ctx, `CREATE DATABASE `+database); err != nil {
		return result{}, err
	}
	defer func() {
		_, dropErr := b.Admin.Exec(context.WithoutCancel(ctx), `DROP DATABASE `+database+` WITH (FORCE)`)
		err = errors.Join(err, dropErr)
	}()
	address.Path = "/" + database
	if err := makeTables(ctx, address.String()); err != nil {
		return result{}, err
	}
	if c.isFar {
		address.Host = b.network.Addr().String()
	}
	t := &turn{bench: b, dsn: address.String(), stopwatch: newStopwatch(b.untimed, c.timedMessages(b.scale), b.network.trips.Count)}
	config, err := pgxpool.ParseConfig(t.dsn)
	if err != nil {
		return result{}, err
	}
	config.MaxConns = connections
	if t.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return result{}, err
	}
	defer t.pool.Close()
	runtime.GC() // of the last turn's garbage
	stopProfile, err := bed.StartProfile(profile)
	if err != nil {
		return result{}, err
	}
	if err := errors.Join(play(ctx, t), stopProfile()); err != nil {
		return result{}, err
	}
	rate, trips := t.pace()
	return result{rate: rate, trips: trips, lost: t.lost, doubled: t.doubled}, nil
}

func makeTables(ctx context.Context, dsn string) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := migrations.Up(ctx, conn, migrations.Options{}); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `CREATE TABLE invoice (order_id text, cents bigint);
		CREATE TABLE hook (id text PRIMARY KEY, type text, payload bytea, at timestamptz DEFAULT now())`)
	return err
}

// tally notes how many effects there are, and how many of them differ. Each message should have had one.
func (t *turn) tally(effects, distinct int) {
	t.lost, t.doubled = t.lost+max(t.total-distinct, 0), t.doubled+effects-min(distinct, t.total)
}

// audit tallies a column.
func (t *turn) audit(ctx context.Context, table, column string) error {
	var effects, distinct int
	if err := t.pool.QueryRow(ctx, `SELECT count(*), count(DISTINCT `+column+`) FROM `+table).Scan(&effects, &distinct); err != nil {
		return err
	}
	t.tally(effects, distinct)
	return nil
}

// auditInvoices returns the error of a way's work, or else tallies its invoices.
func (t *turn) auditInvoices(ctx context.Context, workErr error) error {
	if workErr != nil {
		return workErr
	}
	return t.audit(ctx, "invoice", "order_id")
}
