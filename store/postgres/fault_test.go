package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// role makes a role that may use the tables, as change says further, and returns how to connect as it.
func role(t *testing.T, db *pgtest.DB, change ...string) (name string, as func(*pgxpool.Config)) {
	t.Helper()
	name = db.Schema + "_app"
	schema := pgx.Identifier{db.Schema}.Sanitize()
	statements := append([]string{
		"CREATE ROLE %s LOGIN PASSWORD 'app'", "GRANT USAGE ON SCHEMA " + schema + " TO %s",
		"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA " + schema + " TO %s",
	}, change...)
	for _, one := range statements {
		alter(t, db, one, name)
	}
	t.Cleanup(func() {
		for _, one := range []string{"DROP OWNED BY %s", "DROP ROLE %s"} {
			_, err := db.Pool.Exec(context.WithoutCancel(t.Context()), fmt.Sprintf(one, name))
			require.NoError(t, err)
		}
	})
	return name, func(config *pgxpool.Config) { config.ConnConfig.User, config.ConnConfig.Password = name, "app" }
}

func alter(t *testing.T, db *pgtest.DB, statement, role string) {
	t.Helper()
	_, err := db.Pool.Exec(t.Context(), fmt.Sprintf(statement, role))
	require.NoError(t, err)
}

// handled handles a message as a consumer does: it claims, runs the handler and commits.
func handled(ctx context.Context, st store.Inbox, claim store.Claim, handler func(ctx context.Context) error) error {
	unit, held, err := st.Begin(ctx, claim)
	if err != nil || held != nil {
		return err
	}
	if err := handler(unit.Context(ctx)); err != nil {
		return errors.Join(err, unit.Rollback(ctx))
	}
	return unit.Commit(ctx)
}

// handledTogether is handled for a message that shares its transaction with another one.
func handledTogether(ctx context.Context, t *testing.T, st store.Batches, claim store.Claim, handler func(ctx context.Context) error) error {
	t.Helper()
	batch, held, err := st.BeginBatch(ctx, []store.Claim{claim, claimOf(t, dedup.Key{ID: "neighbour"})})
	if err != nil || held[0] != nil {
		return err
	}
	err = handler(batch.Context(ctx, 0))
	if err == nil {
		_, err = batch.Done(0)
	}
	if err != nil {
		return errors.Join(err, batch.Rollback(ctx))
	}
	batch.Drop(1)
	return batch.Commit(ctx)
}

// What a DBA, a pooler or a failover does to a service hits every message alike. None is given up for it, and
// each is handled when it is over.
func TestFault_WhatIsWrongWithTheServerIsNotTheMessages(t *testing.T) {
	t.Parallel()
	appends := func(st *postgres.Store, _ *pgtest.DB) func(context.Context) error {
		return func(ctx context.Context) error { return st.Append(ctx, note("x")) }
	}
	writes := func(_ *postgres.Store, db *pgtest.DB) func(context.Context) error {
		return func(ctx context.Context) error { return write(ctx, db, "x") }
	}
	queues := func(_ *postgres.Store, db *pgtest.DB) func(context.Context) error {
		return func(ctx context.Context) error {
			return postgres.Queue(ctx, `INSERT INTO `+table(db, "effect")+` (value) VALUES ($1)`, "x")
		}
	}
	for name, is := range map[string]struct {
		begin   string // how it begins to be wrong, and ends; %s is the role
		end     string
		locks   string // a table that is locked meanwhile
		change  func(*pgxpool.Config)
		handler func(*postgres.Store, *pgtest.DB) func(context.Context) error
	}{
		"no grant on sequences": {
			begin: "REVOKE ALL ON ALL SEQUENCES IN SCHEMA $schema FROM %s", end: "GRANT ALL ON ALL SEQUENCES IN SCHEMA $schema TO %s",
			handler: appends,
		},
		"no grant on the handler's own table": {
			begin: "REVOKE INSERT ON $schema.effect FROM %s", end: "GRANT INSERT ON $schema.effect TO %s", handler: writes,
		},
		"no grant on the table of a queued statement": {
			begin: "REVOKE INSERT ON $schema.effect FROM %s", end: "GRANT INSERT ON $schema.effect TO %s", handler: queues,
		},
		"no grant on the claims": {
			begin: "REVOKE INSERT ON $schema.inbox FROM %s", end: "GRANT INSERT ON $schema.inbox TO %s", handler: writes,
		},
		"statement_timeout while the claims are locked": {
			locks: "inbox", handler: writes,
			change: func(config *pgxpool.Config) { config.ConnConfig.RuntimeParams["statement_timeout"] = "100ms" },
		},
		"lock_timeout while the handler's table is locked": {
			locks: "effect", handler: writes,
			change: func(config *pgxpool.Config) { config.ConnConfig.RuntimeParams["lock_timeout"] = "100ms" },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			in := strings.NewReplacer("$schema", pgx.Identifier{db.Schema}.Sanitize())
			app, as := role(t, db, in.Replace("GRANT ALL ON ALL SEQUENCES IN SCHEMA $schema TO %s"))
			st := connect(t, db, func(config *pgxpool.Config) {
				as(config)
				if is.change != nil {
					is.change(config)
				}
			})
			claim := claimOf(t, dedup.Key{ID: "1"})
			require.NoError(t, begin(t, st, claim).Rollback(t.Context())) // it is well first
			over := func() { alter(t, db, in.Replace(is.end), app) }
			if is.locks == "" {
				alter(t, db, in.Replace(is.begin), app)
			} else {
				over = lockTable(t, db, is.locks)
			}
			for _, err := range []error{
				handled(t.Context(), st, claim, is.handler(st, db)),
				handled(t.Context(), st, claim, is.handler(st, db)),
				handledTogether(t.Context(), t, st, claim, is.handler(st, db)),
			} {
				require.Error(t, err)
				require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%v", err)
			}
			over()
			require.NoError(t, handled(t.Context(), st, claim, is.handler(st, db)))
		})
	}
}

// lockTable locks a table until over is called.
func lockTable(t *testing.T, db *pgtest.DB, name string) (over func()) {
	t.Helper()
	tx, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) })
	_, err = tx.Exec(t.Context(), `LOCK TABLE `+table(db, name)+` IN ACCESS EXCLUSIVE MODE`)
	require.NoError(t, err)
	return func() { require.NoError(t, tx.Rollback(t.Context())) }
}

// What comes with the message, or what its handler does with it, is counted, whatever the server is like.
func TestFault_WhatTheMessageBringsIsItsOwn(t *testing.T) {
	t.Parallel()
	db := setup(t)
	schema := pgx.Identifier{db.Schema}.Sanitize()
	_, as := role(t, db, "GRANT ALL ON ALL SEQUENCES IN SCHEMA "+schema+" TO %s")
	_, err := db.Pool.Exec(t.Context(), `
		CREATE TABLE `+schema+`.tenant (id integer);
		ALTER TABLE `+schema+`.tenant ENABLE ROW LEVEL SECURITY;
		CREATE POLICY mine ON `+schema+`.tenant USING (id = 1);
		GRANT ALL ON `+schema+`.tenant TO PUBLIC`)
	require.NoError(t, err)
	st := connect(t, db, as)
	exec := func(sql string) func(context.Context) error {
		return func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx)
			if err == nil {
				_, err = tx.Exec(ctx, sql)
			}
			return err
		}
	}
	for name, handler := range map[string]func(context.Context) error{
		"a row that a policy refuses":   exec(`INSERT INTO ` + schema + `.tenant VALUES (2)`),
		"a function that refuses":       exec(`DO $$BEGIN RAISE insufficient_privilege; END$$`),
		"a statement that takes long":   exec(`SET LOCAL statement_timeout = '10ms'; SELECT pg_sleep(60)`),
		"a value that is none":          exec(`SELECT 'x'::integer`),
		"the same effect a second time": exec(`INSERT INTO ` + schema + `.effect VALUES ('twice'), ('twice')`),
		"a failed statement that the handler has ignored": func(ctx context.Context) error {
			_ = exec(`SELECT 1/0`)(ctx)
			_, err := st.ClaimAlso(ctx, claimOf(t, dedup.Key{ID: "other"}))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			claim := claimOf(t, dedup.Key{ID: name})
			for _, err := range []error{handled(t.Context(), st, claim, handler), handledTogether(t.Context(), t, st, claim, handler)} {
				require.Error(t, err)
				require.Equal(t, dedup.ClassTransient, st.Classify(err), "%v", err)
			}
		})
	}
}

// A table gets a column while services run, and what they have prepared is void.
func TestFault_ATableThatWasChangedIsNotTheMessages(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := connect(t, db, func(config *pgxpool.Config) { config.MaxConns = 1 })
	read := func(id string) error {
		return handled(t.Context(), st, claimOf(t, dedup.Key{ID: id}), func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx)
			if err != nil {
				return err
			}
			rows, err := tx.Query(ctx, `SELECT * FROM `+table(db, "effect"))
			if err != nil {
				return err
			}
			_, err = pgx.CollectRows(rows, pgx.RowToMap)
			return err
		})
	}
	require.NoError(t, read("1"))
	_, err := db.Pool.Exec(t.Context(), `ALTER TABLE `+table(db, "effect")+` ADD COLUMN note text`)
	require.NoError(t, err)
	err = read("2")
	require.Error(t, err, "the driver does not prepare")
	require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%v", err)
	require.NoError(t, read("2"))
}

// As PgBouncer before 1.21 in transaction mode: the next transaction meets another connection, which knows
// none of the statements that pgx has prepared.
func TestFault_APoolerThatKnowsNoPreparedStatementsBuriesNothing(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := connect(t, db, func(config *pgxpool.Config) {
		config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
			_, err := conn.PgConn().Exec(ctx, "DEALLOCATE ALL").ReadAll()
			return true, err
		}
	})
	failed, done := 0, 0
	for i := range 40 {
		err := handled(t.Context(), st, claimOf(t, dedup.Key{ID: fmt.Sprint(i)}), func(ctx context.Context) error {
			return write(ctx, db, fmt.Sprint(i))
		})
		if err == nil {
			done++
			continue
		}
		failed++
		require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%v", err)
	}
	require.NotZero(t, failed, "the pool is not as it should be here")
	require.NotZero(t, done)
}

// A handler may ask a second database, which lets nobody in for a while.
func TestFault_AnotherDatabaseThatRefusesConnectionsIsNotTheMessages(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	away, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, away.Close()) })
	go func() {
		for {
			conn, err := away.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	name, as := role(t, db, "ALTER ROLE %s NOLOGIN")
	refused := db.Pool.Config()
	as(refused)
	for what, connect := range map[string]func(ctx context.Context) (*pgx.Conn, error){
		"it is away": func(ctx context.Context) (*pgx.Conn, error) {
			return pgx.Connect(ctx, "postgres://shop@"+away.Addr().String()+"/prices?sslmode=disable")
		},
		name + " may not log in": func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, refused.ConnConfig) },
	} {
		err := handled(t.Context(), st, claimOf(t, dedup.Key{ID: what}), func(ctx context.Context) error {
			_, err := connect(ctx)
			return err
		})
		require.Error(t, err, what)
		require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%s: %v", what, err)
	}
}

// A password or token is changed: open connections go on, new ones are refused.
func TestClaim_RefusedConnectionsAreNotTheMessagesFault(t *testing.T) {
	t.Parallel()
	db := setup(t)
	app, as := role(t, db)
	for kind, st := range connected(t, db, func(config *pgxpool.Config) {
		as(config)
		config.MaxConns = 2
	}) {
		t.Run(kind, func(t *testing.T) {
			alter(t, db, "ALTER ROLE %s LOGIN", app)
			working := begin(t, st, claimOf(t, dedup.Key{ID: kind}))
			defer func() { _ = working.Rollback(context.WithoutCancel(t.Context())) }()
			alter(t, db, "ALTER ROLE %s NOLOGIN", app)
			closeIdle(t, db, app)
			_, _, err := st.Begin(t.Context(), claimOf(t, dedup.Key{ID: kind + " next"}))
			require.ErrorIs(t, err, store.ErrUnavailable)
			require.Equal(t, dedup.ClassInfrastructure, st.Classify(err))
			require.NoError(t, working.Commit(t.Context()))
		})
	}
}

// closeIdle ends the role's connections that are in no transaction.
func closeIdle(t *testing.T, db *pgtest.DB, role string) {
	t.Helper()
	_, err := db.Pool.Exec(t.Context(), `SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = $1 AND state = 'idle'`, role)
	require.NoError(t, err)
}

// After a failover the pool holds connections to the server that only reads now, and new ones would find the
// right one. pgxpool keeps them for an hour, database/sql for ever.
func TestClaim_AConnectionThatOnlyReadsIsUsedOnce(t *testing.T) {
	t.Parallel()
	db := setup(t)
	config := db.Pool.Config()
	config.MaxConns = 1
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	onPgx, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	stores := map[string]leasing{"pgx": onPgx}
	databases := map[string]*sql.DB{"database/sql": stdlib.OpenDB(*config.ConnConfig), "database/sql on a pool": stdlib.OpenDBFromPool(pool)}
	for name, standard := range databases {
		standard.SetMaxOpenConns(1)
		t.Cleanup(func() { require.NoError(t, standard.Close()) })
		stores[name], err = postgres.NewSQL(standard, postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
	}
	take := func(st leasing, id string) (store.RecordLease, error) {
		key := dedup.Key{Scope: dedup.Global, ID: id}
		lease, _, err := st.Take(t.Context(), store.RecordClaim{Claim: claimOf(t, key), Key: key, Lease: time.Minute})
		return lease, err
	}
	for name, st := range stores {
		for what, prepare := range map[string]func(id string) (run func() error){
			"claim": func(id string) func() error {
				return func() error {
					return handled(t.Context(), st, claimOf(t, dedup.Key{ID: id}), func(context.Context) error { return nil })
				}
			},
			"batch": func(id string) func() error {
				return func() error {
					return handledTogether(t.Context(), t, st.(store.Batches), claimOf(t, dedup.Key{ID: id}), func(context.Context) error { return nil })
				}
			},
			"record": func(id string) func() error {
				return func() error { _, err := take(st, id); return err }
			},
			"settlement": func(id string) func() error {
				lease, err := take(st, id)
				require.NoError(t, err)
				return func() error {
					return st.SettleRecord(t.Context(), lease, store.Ending{}, func(context.Context) error { return nil })
				}
			},
		} {
			t.Run(name+", "+what, func(t *testing.T) {
				run := prepare(name + what)
				const spoil = `SET default_transaction_read_only = on`
				if standard := databases[name]; standard != nil {
					_, err = standard.ExecContext(t.Context(), spoil)
				} else {
					_, err = pool.Exec(t.Context(), spoil)
				}
				require.NoError(t, err)
				require.Equal(t, dedup.ClassInfrastructure, st.Classify(run()))
				require.NoError(t, run())
			})
		}
	}
}
