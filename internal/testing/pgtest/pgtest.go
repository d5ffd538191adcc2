// Package pgtest gives each test a schema of its own on a real Postgres.
//
// The server is the one that ONCEBOX_POSTGRES_DSN names, as under `make test`; without it
// one private server is started for the whole test binary. A machine without Postgres
// fails the test: nothing is skipped.
package pgtest

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

// patience bounds operations that take a second on an idle machine.
const patience = 5 * time.Minute

// poolSize suits a server of 600 connections: three packages run six tests each, and a test may have two pools.
const poolSize = 16

// DB is one test's schema. It is dropped when the test ends.
type DB struct {
	// Pool has an empty search_path, so that an unqualified table name fails.
	Pool *pgxpool.Pool
	// Schema is the schema's name.
	Schema string
	// DSN is the server's address with the empty search_path, for other processes and
	// other drivers.
	DSN string

	owner testing.TB // whose end closes the pools
	mu    sync.Mutex // guards pools
	pools map[string]*pgxpool.Pool
}

// PoolFor returns another pool, whose configuration is that of Pool after change. There is one for each name, which
// lasts as long as the database: the subtests that borrow it from a [Stock] share its connections.
func (db *DB) PoolFor(name string, change func(*pgxpool.Config)) *pgxpool.Pool {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.pools[name] == nil {
		db.pools[name] = openPool(db.owner, db.DSN, change)
	}
	return db.pools[name]
}

// inUse reports whether a connection of any pool is acquired.
func (db *DB) inUse() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	for _, pool := range db.pools {
		if pool.Stat().AcquiredConns() > 0 {
			return true
		}
	}
	return false
}

// keptIdle is how many connections a pool of a [Stock] keeps between subtests. A test binary has dozens of such pools,
// which would use up the server's connections if each stayed as large as its busiest subtest has made it.
const keptIdle = 2

// trim closes the idle connections of each pool, except for keptIdle.
func (db *DB) trim() {
	db.mu.Lock()
	defer db.mu.Unlock()
	for _, pool := range db.pools {
		for i, conn := range pool.AcquireAllIdle(context.Background()) {
			if i < keptIdle {
				conn.Release()
			} else {
				_ = conn.Hijack().Close(context.Background()) // the socket is closed in any case
			}
		}
	}
}

func newDB(t testing.TB, schema, dsn string) *DB {
	t.Helper()
	pool := openPool(t, dsn, func(*pgxpool.Config) {})
	return &DB{Pool: pool, Schema: schema, DSN: dsn, owner: t, pools: map[string]*pgxpool.Pool{"": pool}}
}

// Open makes an empty schema.
func Open(t testing.TB) *DB {
	t.Helper()
	return openIn(t, server(t).DSN)
}

// Alone is [Open] in a new database, where no other test has a transaction open.
func Alone(t testing.TB) *DB {
	t.Helper()
	return openIn(t, Empty(t))
}

func openIn(t testing.TB, database string) *DB {
	t.Helper()
	schema := "test_" + randomName()
	dsn, err := address(database, schema)
	require.NoError(t, err)
	db := newDB(t, schema, dsn)
	quoted := pgx.Identifier{db.Schema}.Sanitize()
	_, err = db.Pool.Exec(t.Context(), `CREATE SCHEMA `+quoted)
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), patience)
		defer cancel()
		// A connection of its own: a test may have used the pool up.
		conn, err := pgx.Connect(ctx, dsn)
		require.NoError(t, err)
		defer conn.Close(ctx)
		if t.Failed() { // or leave a transaction open, which the DROP waits for
			_, err = conn.Exec(ctx, endOthers, schema)
			require.NoError(t, err)
		}
		_, err = conn.Exec(ctx, `DROP SCHEMA `+quoted+` CASCADE`)
		require.NoError(t, err)
	})
	return db
}

func openPool(t testing.TB, dsn string, change func(*pgxpool.Config)) *pgxpool.Pool {
	t.Helper()
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.MaxConns = poolSize
	change(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(func() {
		if !t.Failed() { // a failed test may still hold a connection, which Close waits for
			pool.Close()
		}
	})
	return pool
}

// Counts runs a query that gives names and counts. %s in it stands for the table.
func (db *DB) Counts(t testing.TB, query, table string) map[string]int {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), fmt.Sprintf(query, pgx.Identifier{db.Schema, table}.Sanitize()))
	require.NoError(t, err)
	counts := make(map[string]int)
	var name string
	var count int
	_, err = pgx.ForEachRow(rows, []any{&name, &count}, func() error {
		counts[name] = count
		return nil
	})
	require.NoError(t, err)
	return counts
}

// shared is the server of this test binary. It is never stopped: it dies with the process.
var shared = sync.OnceValues(func() (*embedpg.Server, error) {
	return embedpg.Start(context.Background(), embedpg.Config{})
})

func server(t testing.TB) *embedpg.Server {
	t.Helper()
	started, err := shared()
	require.NoError(t, err, "tests need a real Postgres; `make test` finds or downloads one")
	return started
}

// endOthers ends the connections of a test, which its schema names.
const endOthers = `
SELECT pg_terminate_backend(pid)
FROM pg_stat_activity
WHERE application_name = $1 AND pid <> pg_backend_pid()`

// address gives a server's address, in URL form or in key-value form, an empty search_path
// and the test's name.
func address(dsn, name string) (string, error) {
	if !strings.Contains(dsn, "://") {
		return dsn + ` search_path='' application_name=` + name, nil
	}
	parsed, err := url.Parse(dsn)
	if err != nil {
		return "", errors.New("address of the server: is not a URL") // the error would show it
	}
	query := parsed.Query()
	query.Set("search_path", `""`)
	query.Set("application_name", name)
	parsed.RawQuery = query.Encode()
	return parsed.String(), nil
}

// inDatabase is the address of another database on the same server.
func inDatabase(dsn, database string) (string, error) {
	if !strings.Contains(dsn, "://") {
		return dsn + ` dbname=` + database, nil // the last one counts
	}
	parsed, err := url.Parse(dsn)
	if err != nil {
		return "", errors.New("address of the server: is not a URL") // the error would show it
	}
	parsed.Path = "/" + database
	return parsed.String(), nil
}

func randomName() string {
	var bytes [8]byte
	_, _ = rand.Read(bytes[:]) // never fails
	return hex.EncodeToString(bytes[:])
}
