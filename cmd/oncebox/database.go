package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/running"
	"github.com/oncebox/oncebox/cmd/internal/keys"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	// connections is the pool size. Interactive commands do one thing at a time.
	connections = 4
	// reachedWithin is the default connect timeout when there are several databases.
	reachedWithin = 5 * time.Second
	// raisedWarning is the SQLSTATE of a migration's RAISE WARNING.
	raisedWarning = "01000"
)

// database is the store on Postgres, with what commands ask of it beyond the roles of package store.
type database struct {
	*postgres.Store
	pool   *pgxpool.Pool
	schema string
}

var (
	_ keys.Store      = (*database)(nil)
	_ relay.Store     = (*database)(nil)
	_ repair.Splitter = (*database)(nil)
)

// openPostgres is the program's [cli.Backend].
func openPostgres(command *cobra.Command, use func(cli.Opened) error) error {
	return inDatabase(command, connections, func(db *database) error {
		return use(cli.Opened{Store: db, Schema: db.schema, Name: db.pool.Config().ConnConfig.Database})
	})
}

// inDatabase opens the store. Tables that are missing or out of date are refused.
func inDatabase(command *cobra.Command, connections int32, use func(*database) error) error {
	return connected(command, connections, func(pool *pgxpool.Pool) error {
		schema, err := migrated(command, pool)
		if err != nil {
			return err
		}
		limit, err := cli.MessageBytesOf(command)
		if err != nil {
			return err
		}
		st, err := postgres.New(pool, postgres.Config{Schema: schema, MaxMessageBytes: limit, Encryption: keys.OfEnvironment()})
		if err != nil {
			return err
		}
		return use(&database{Store: st, pool: pool, schema: schema})
	})
}

// migrated returns the schema, if its tables are up to date.
func migrated(command *cobra.Command, pool *pgxpool.Pool) (schema string, err error) {
	var state migrations.State
	err = pool.AcquireFunc(command.Context(), func(conn *pgxpool.Conn) (err error) {
		state, err = migrations.Status(command.Context(), conn.Conn(), cli.SchemaOf(command))
		return err
	})
	switch {
	case err != nil:
		return "", fmt.Errorf("look at schema: %w", err)
	case state.Current == 0:
		return "", fmt.Errorf("%w: schema %s has no tables of oncebox: name that of your services with --schema, or make them with `%s`",
			store.ErrNoTables, state.Schema, cli.CommandIn(state.Schema, "oncebox migrate up"))
	case !state.Usable():
		return "", fmt.Errorf("schema %s is at migration %d of %d; run `%s`",
			state.Schema, state.Current, state.Latest, cli.CommandIn(state.Schema, "oncebox migrate up"))
	}
	return state.Schema, nil
}

// connected calls use with a pool for the chosen database, or for ONCEBOX_POSTGRES_DSN. Errors omit the address.
func connected(command *cobra.Command, connections int32, use func(*pgxpool.Pool) error) (err error) {
	const form = "postgres://user@host/database"
	called, dsn := cli.DSNVariable, os.Getenv(cli.DSNVariable)
	one := cli.Chosen(command)
	if one.Name != "" {
		called, dsn = one.Name, one.Address
		defer func() { err = one.Withhold(err) }()
	}
	if dsn == "" {
		return cli.Unnamed(command, form)
	}
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return errors.New(called + " is not the address of a database, as in " + form)
	}
	config.MaxConns, config.MinConns, config.MinIdleConns = connections, 0, 0
	if config.ConnConfig.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement && command.Name() != "bench" { // bench must behave like a service
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // any pooler will do
	}
	if config.ConnConfig.RuntimeParams["application_name"] == "" {
		config.ConnConfig.RuntimeParams["application_name"] = "oncebox"
	}
	if one.Name != "" && config.ConnConfig.ConnectTimeout == 0 {
		config.ConnConfig.ConnectTimeout = reachedWithin
	}
	config.ConnConfig.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) {
		if notice.Code == raisedWarning && command.Name() == "up" {
			cli.PageOf(command).Note("%s", notice.Message)
		}
	}
	pool, err := pgxpool.NewWithConfig(command.Context(), config)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", called, err)
	}
	defer pool.Close()
	if err := pool.Ping(command.Context()); err != nil {
		return fmt.Errorf("connect to %s: %w", called, err)
	}
	return use(pool)
}

// examineStore does not refuse tables that are missing: that is a finding.
func examineStore(command *cobra.Command) (findings []doctor.Finding, err error) {
	options := cli.SchemaOf(command)
	err = connected(command, connections, func(pool *pgxpool.Pool) error {
		st, err := postgres.New(pool, postgres.Config{Schema: options.Schema})
		if err != nil {
			return err
		}
		facts, err := doctor.Gather(command.Context(), pool, st, options)
		findings = doctor.Diagnose(facts)
		return err
	})
	return findings, err
}

// factsOfDatabase reads what a design document says about the database. The tables need not exist.
func factsOfDatabase(command *cobra.Command) (facts design.Facts, err error) {
	options := cli.SchemaOf(command)
	err = connected(command, connections, func(pool *pgxpool.Pool) error {
		st, err := postgres.New(pool, postgres.Config{Schema: options.Schema})
		if err != nil {
			return err
		}
		facts, err = running.Read(command.Context(), pool, st, options)
		return err
	})
	return facts, err
}

// in puts the schema into a statement.
func (d *database) in(sql string) string {
	return strings.ReplaceAll(sql, "oncebox.", pgx.Identifier{d.schema}.Sanitize()+".")
}

// SplitOutbox is as in [repair.Splitter]. Its error names the flag that gives the time.
func (d *database) SplitOutbox(ctx context.Context, order store.Order, promoted time.Time) error {
	err := d.Store.SplitOutbox(ctx, order, promoted)
	if errors.Is(err, postgres.ErrPromotion) {
		return fmt.Errorf("%w, by --promoted", err)
	}
	return err
}

const noteRelay = `
INSERT INTO oncebox.outbox_audit (verb, who, why, detail)
VALUES ('relay', $1, $2, $3)`

// NoteRelayRun is as in [relay.Store].
func (d *database) NoteRelayRun(ctx context.Context, who, why, broker string) error {
	_, err := d.pool.Exec(ctx, d.in(noteRelay), who, why, broker)
	return err
}

const countOverdue = `
SELECT count(*), oncebox.clock()
FROM oncebox.outbox_delayed
WHERE due_at <= $1`

// CountOverdue is as in [relay.Store].
func (d *database) CountOverdue(ctx context.Context, until time.Time) (count int64, now time.Time, err error) {
	err = d.pool.QueryRow(ctx, d.in(countOverdue), until).Scan(&count, &now)
	return count, now, err
}

// countHeldUp omits messages behind a dead one, since it is the dead message that needs
// attention.
const countHeldUp = `
SELECT count(*)
FROM oncebox.outbox_parked AS waiting
WHERE dead_at IS NULL
  AND NOT EXISTS (
    SELECT FROM oncebox.outbox_parked AS dead
    WHERE dead.bucket = waiting.bucket AND dead.ordering_key = waiting.ordering_key AND dead.id < waiting.id
      AND dead.dead_at IS NOT NULL AND NOT dead.released
  )
  AND waiting.at <= $1`

// CountStoredUntil is as in [relay.Store].
func (d *database) CountStoredUntil(ctx context.Context, until time.Time) (count int64, err error) {
	err = d.pool.QueryRow(ctx, d.in(countHeldUp), until).Scan(&count)
	return count, err
}
