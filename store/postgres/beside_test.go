package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// forConnect2 returns an address without a password, and options that provide the password and count the logins.
func forConnect2(db *pgtest.DB, logins *atomic.Int32) (address string, options pgx.ConnectOptions2) {
	config := db.Pool.Config().ConnConfig
	options.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) { panic("the program has got a wake-up") }
	options.PasswordProvider = func(context.Context, pgconn.ConnectionInfo) (string, error) {
		logins.Add(1)
		return config.Password, nil
	}
	return fmt.Sprintf("host=%s port=%d user=%s dbname=%s", config.Host, config.Port, config.User, config.Database), options
}

func TestNew2_ListensAndProbesBesideAFullPool(t *testing.T) {
	t.Parallel()
	db := setup(t)
	var logins atomic.Int32
	address, options := forConnect2(db, &logins)
	pool, err := pgxpool.New2(t.Context(), address+" pool_max_conns=1", pgxpool.Options{Connection: options})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	unit, _ := take(t, st, "1")
	defer func() { require.NoError(t, unit.Commit(t.Context())) }()

	require.NoError(t, st.Probe(t.Context()))
	heard := listenOn(t, st)
	require.NoError(t, open(t, db).WakeNow(t.Context()))
	awaitWake(t, heard)
	require.EqualValues(t, 3, logins.Load())
}

func TestNew2_MayBeGuarded(t *testing.T) {
	t.Parallel()
	db := setup(t)
	address, options := forConnect2(db, new(atomic.Int32))
	plain, err := pgxpool.New2(t.Context(), address, pgxpool.Options{Connection: options})
	require.NoError(t, err)
	defer plain.Close()
	config := plain.Config()
	postgres.GuardPool(config)
	guarded, err := pgxpool.New2(t.Context(), config.ConnString(), *config.New2Options)
	require.NoError(t, err)
	defer guarded.Close()
	unit, ctx := take(t, open(t, db), "1")
	require.ErrorIs(t, guarded.Ping(ctx), postgres.ErrPoolInHandler)
	require.NoError(t, unit.Rollback(t.Context()))
}

func TestConnect2_ThatFailsIsAnOutage(t *testing.T) {
	t.Parallel()
	db := setup(t)
	address, options := forConnect2(db, new(atomic.Int32))
	options.PasswordProvider = func(context.Context, pgconn.ConnectionInfo) (string, error) { return "", errors.New("no token") }
	_, err := pgx.Connect2(t.Context(), address, options)
	require.Equal(t, dedup.ClassInfrastructure, open(t, db).Classify(err))
	_, err = pgx.Connect2(t.Context(), address+" sslmode=wrong", options)
	require.Equal(t, dedup.ClassTransient, open(t, db).Classify(err))
}

// listensOnOneConnection checks that a store hears wake-ups, and that its pool of one connection stays usable.
func listensOnOneConnection(t *testing.T, db *pgtest.DB, pool *sql.DB) {
	t.Helper()
	t.Cleanup(func() { _ = pool.Close() })
	pool.SetMaxOpenConns(1)
	st, err := postgres.NewSQL(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	heard := listenOn(t, st)
	require.NoError(t, open(t, db).WakeNow(t.Context()))
	awaitWake(t, heard)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	require.NoError(t, pool.PingContext(ctx))
}

func TestOpenDB2_Listens(t *testing.T) {
	t.Parallel()
	db := setup(t)
	var logins atomic.Int32
	address, options := forConnect2(db, &logins)
	listensOnOneConnection(t, db, stdlib.OpenDB2(address, stdlib.Options2{Connection: options}))
	require.EqualValues(t, 2, logins.Load())
}

func TestOpenDB_ListensAfterItsLoginHasExpired(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(*pgxpool.Pool) *sql.DB{
		"from a pool": func(pool *pgxpool.Pool) *sql.DB { return stdlib.OpenDBFromPool(pool) },
		"with a hook": func(pool *pgxpool.Pool) *sql.DB {
			return stdlib.OpenDB(*pool.Config().ConnConfig, stdlib.OptionBeforeConnect(pool.Config().BeforeConnect))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			var expired atomic.Bool
			pool := wrap(groupPool(t, db, "", func(config *pgxpool.Config) {
				config.MaxConns = 1
				config.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
					if expired.Load() {
						config.User = withNames(db, "{next}")
					}
					return nil
				}
			}))
			require.NoError(t, pool.PingContext(t.Context()))
			_, err := db.Pool.Exec(t.Context(), withNames(db, `ALTER ROLE {login} NOLOGIN`))
			require.NoError(t, err)
			expired.Store(true)
			listensOnOneConnection(t, db, pool)
		})
	}
}
