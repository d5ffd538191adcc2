package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// warehouse is what a handler asks by a client of its own, which knows nothing of the store's.
type warehouse struct {
	*pgtest.DB
	t     *testing.T
	stock string
}

func openWarehouse(t *testing.T, db *pgtest.DB) *warehouse {
	t.Helper()
	w := &warehouse{DB: db, t: t}
	w.stock = pgx.Identifier{w.Schema, "stock"}.Sanitize()
	w.exec(`CREATE TABLE ` + w.stock + ` (order_id text PRIMARY KEY, pieces int NOT NULL CHECK (pieces > 0))`)
	return w
}

func (w *warehouse) exec(sql string) {
	w.t.Helper()
	_, err := w.Pool.Exec(w.t.Context(), sql)
	require.NoError(w.t, err)
}

// client is a pool of the service's own.
func (w *warehouse) client(change func(*pgxpool.Config)) *pgxpool.Pool {
	w.t.Helper()
	config, err := pgxpool.ParseConfig(w.DSN)
	require.NoError(w.t, err)
	config.MaxConns = 1
	if change != nil {
		change(config)
	}
	pool, err := pgxpool.NewWithConfig(w.t.Context(), config)
	require.NoError(w.t, err)
	w.t.Cleanup(pool.Close)
	return pool
}

func with(name, value string) func(*pgxpool.Config) {
	return func(config *pgxpool.Config) { config.ConnConfig.RuntimeParams[name] = value }
}

// at connects to a socket of the test's own.
func at(path string) func(*pgxpool.Config) {
	return func(config *pgxpool.Config) {
		config.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		}
	}
}

// listen opens a socket that nobody answers. With away it refuses connections.
func listen(t *testing.T, away bool) (path string) {
	t.Helper()
	folder, err := os.MkdirTemp("", "") // a socket's path has 107 bytes at most, and that of t.TempDir has the test's name
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(folder) })
	path = filepath.Join(folder, "socket")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	require.NoError(t, err)
	listener.SetUnlinkOnClose(false)
	if away {
		require.NoError(t, listener.Close())
	} else {
		t.Cleanup(func() { _ = listener.Close() })
	}
	return path
}

func TestHandler_WhatIsWrongWithAnotherDatabaseIsNotTheMessagesFault(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		client func(*pgxpool.Config)            // what is wrong with the connection, or
		wrong  func(w *warehouse) (mend func()) // with the server
	}{
		"refuses connections": {client: at(listen(t, true))},
		"accepts and is silent": {client: func(config *pgxpool.Config) {
			at(listen(t, false))(config)
			config.ConnConfig.ConnectTimeout = 50 * time.Millisecond
		}},
		"only reads":           {client: with("default_transaction_read_only", "on")},
		"grants nothing":       {client: with("role", "pg_monitor")},
		"lets the role not in": {client: func(config *pgxpool.Config) { config.ConnConfig.User = "nobody_like_that" }},
		"is not there":         {client: func(config *pgxpool.Config) { config.ConnConfig.Database = "none_like_that" }},
		"is locked by a migration": {client: with("lock_timeout", "20ms"), wrong: func(w *warehouse) func() {
			tx, err := w.Pool.Begin(w.t.Context())
			require.NoError(w.t, err)
			_, err = tx.Exec(w.t.Context(), `LOCK TABLE `+w.stock)
			require.NoError(w.t, err)
			return func() { require.NoError(w.t, tx.Rollback(w.t.Context())) }
		}},
	} {
		drivers := []string{"pgx"}
		if one.wrong == nil {
			drivers = append(drivers, "database/sql")
		}
		for _, driver := range drivers {
			t.Run(name+"/"+driver, func(t *testing.T) {
				t.Parallel()
				s := openShop(t)
				w := openWarehouse(t, s.DB)
				takeOut := w.taking(driver, w.client(one.client))
				var ask atomic.Pointer[func(ctx context.Context, order string) error]
				ask.Store(&takeOut)
				mend := func() {
					mended := w.taking(driver, w.Pool)
					ask.Store(&mended)
				}
				if one.wrong != nil {
					mend = one.wrong(w)
				}
				billing := s.consumer(func(config *consumer.Config) { config.MaxAttempts = 2 })
				stop := s.run(func(router *message.Router) {
					router.AddConsumerHandler("billing", "placed", s.subscribe(), func(msg *message.Message) error {
						if err := (*ask.Load())(msg.Context(), msg.Metadata.Get("order_id")); err != nil {
							return fmt.Errorf("take out: %w", err)
						}
						return s.write(msg)
					}).AddMiddleware(billing.Middleware)
				})
				defer stop()
				s.publish("placed", "7")
				s.await("it comes back", func() bool {
					return s.count(func(event consumer.Event) bool { return event.Kind == consumer.EventUnavailable }) >= 4
				})
				require.Zero(t, s.count(func(event consumer.Event) bool { return event.Attempts > 0 }))
				require.Empty(t, s.letters())
				mend()
				s.await("it is handled", func() bool { return s.handled()["placed"] == 1 })
			})
		}
	}
}

// taking takes the pieces of an order out of the warehouse.
func (w *warehouse) taking(driver string, pool *pgxpool.Pool) func(ctx context.Context, order string) error {
	statement := `INSERT INTO ` + w.stock + ` (order_id, pieces) VALUES ($1, 1)`
	if driver == "pgx" {
		return func(ctx context.Context, order string) error {
			_, err := pool.Exec(ctx, statement, order)
			return err
		}
	}
	db := stdlib.OpenDBFromPool(pool)
	w.t.Cleanup(func() { _ = db.Close() })
	return func(ctx context.Context, order string) error {
		_, err := db.ExecContext(ctx, statement, order)
		return err
	}
}

func TestHandler_TimeThatGoesByBeforeAServerLetsItInIsNotTheMessagesFault(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	w := openWarehouse(t, s.DB)
	frozen := w.client(at(listen(t, false))).Config().ConnConfig
	billing := s.consumer(func(config *consumer.Config) {
		config.MaxAttempts, config.HandlerTimeout, config.NackDelay = 2, 300*time.Millisecond, -1
	})
	ask := func(connect func(ctx context.Context) error) {
		for range 3 {
			_, err := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, connect(msg.Context()) })(order("7"))
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
	}
	ask(func(ctx context.Context) error {
		_, err := pgx.ConnectConfig(ctx, frozen)
		return err
	})
	db := stdlib.OpenDB(*frozen)
	defer func() { require.NoError(t, db.Close()) }()
	ask(db.PingContext)
	require.Empty(t, s.letters())

	// But a statement that takes too long may be the message's.
	s.await("a dead letter", func() bool {
		_, _ = billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			_, err := w.Pool.Exec(msg.Context(), `SELECT pg_sleep(10)`)
			return nil, err
		})(order("7"))
		return len(s.letters()) == 1
	})
}

func TestHandler_WhatAMessageBringsIsItsFaultInAnotherDatabaseToo(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]string{
		"unique violation": `INSERT INTO %s VALUES ('there before', 1)`,
		"check violation":  `INSERT INTO %s VALUES ('7', -1)`,
		"invalid text":     `INSERT INTO %s VALUES ('7', 'many')`,
		"too long":         `INSERT INTO %s VALUES ('7'::varchar(1), 99999999999)`,
		"no such table":    `INSERT INTO %s_of_nobody VALUES ('7', 1)`,
		"refused row":      `SELECT set_config('role', 'pg_monitor', true); INSERT INTO %s VALUES ('7', 1)`, // has the SQLSTATE of a missing grant
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openShop(t)
			w := openWarehouse(t, s.DB)
			w.exec(fmt.Sprintf(`INSERT INTO %[1]s VALUES ('there before', 1);
				GRANT USAGE ON SCHEMA %[2]s TO pg_monitor; GRANT INSERT ON %[1]s TO pg_monitor;
				ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY; CREATE POLICY none ON %[1]s WITH CHECK (false)`,
				w.stock, pgx.Identifier{w.Schema}.Sanitize()))
			billing := s.consumer(func(config *consumer.Config) { config.MaxAttempts = 3 })
			stop := s.run(func(router *message.Router) {
				router.AddConsumerHandler("billing", "placed", s.subscribe(), func(msg *message.Message) error {
					_, err := w.Pool.Exec(msg.Context(), fmt.Sprintf(statement, w.stock))
					return err
				}).AddMiddleware(billing.Middleware)
			})
			defer stop()
			s.publish("placed", "7")
			s.await("a dead letter", func() bool { return len(s.letters()) == 1 })
			require.Equal(t, dedup.ClassExhausted, s.letters()[0].Class)
			require.Equal(t, 3, s.letters()[0].Attempts)
		})
	}
}

// A deployment adds a column, and what connections have prepared is void.
func TestSettle_AVoidPlanAsksNobodyWhetherTheEffectIsThere(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	w := openWarehouse(t, s.DB)
	effects := 0
	paying, err := consumer.NewLeased(s.store(), consumer.LeasedConfig{
		Config: consumer.Config{Name: "shop", Key: consumer.Metadata("order_id")}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	pay := paying.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		effects++
		return nil, consumer.Settle(msg.Context(), func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx)
			if err != nil {
				return err
			}
			rows, err := tx.Query(ctx, `SELECT * FROM `+w.stock+` WHERE order_id = $1`, "7")
			if err != nil {
				return err
			}
			_, err = pgx.CollectRows(rows, pgx.RowToMap)
			return err
		})
	})
	for i := range 10 {
		if i == 5 {
			w.exec(`ALTER TABLE ` + w.stock + ` ADD COLUMN colour text`)
		}
		_, err := pay(order(fmt.Sprint(i)))
		require.NoError(t, err)
	}
	require.Equal(t, 10, effects)
	require.Empty(t, s.letters())
}

// As by middleware.Timeout.
func TestHandler_AContextThatIsOverIsTheMessagesFault(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	conn, err := pgx.Connect(t.Context(), s.DSN)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(context.WithoutCancel(t.Context()))) }()
	b := setup(t, nil)
	for _, patience := range []time.Duration{-time.Second, 50 * time.Millisecond} {
		b.nacked(order("7"), func(msg *message.Message) ([]*message.Message, error) {
			ctx, cancel := context.WithTimeout(msg.Context(), patience)
			defer cancel()
			_, err := conn.Exec(ctx, `SELECT pg_sleep(10)`)
			return nil, err
		})
	}
	for _, event := range b.events {
		require.Equal(t, dedup.ClassTransient, event.Class)
	}
}

// A service may send webhooks to whom its messages name.
func TestHandler_AnHTTPServerThatIsGoneForGoodIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	b := setup(t, nil)
	call := func(msg *message.Message) ([]*message.Message, error) {
		request, err := http.NewRequestWithContext(msg.Context(), http.MethodPost, gone.URL, nil)
		if err != nil {
			return nil, err
		}
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return nil, fmt.Errorf("tell: %w", err)
		}
		return nil, answer.Body.Close()
	}
	b.nacked(order("7"), call)
	b.nacked(order("7"), call)
	b.acked(order("7"), call)
	b.dead(dedup.ClassExhausted)
}

// answer is an error as go-sql-driver/mysql makes it: nothing but its text tells.
type answer string

func (a answer) Error() string { return string(a) }

// refusal is one of go-redis.
type refusal struct{ answer }

func (refusal) RedisError() {}

func TestHandler_MySQLAndRedisAreKnownByWhatTheyAnswer(t *testing.T) {
	t.Parallel()
	for class, all := range map[dedup.Class][]error{
		dedup.ClassInfrastructure: {
			answer("Error 1040: Too many connections"),
			answer("Error 1205 (HY000): Lock wait timeout exceeded; try restarting transaction"),
			answer("Error 1290 (HY000): The MySQL server is running with the --read-only option so it cannot execute this statement"),
			answer("Error 1114 (HY000): The table 'stock' is full"),
			answer("Error 1142 (42000): INSERT command denied to user 'shop'@'localhost' for table 'stock'"),
			answer("invalid connection"),
			refusal{"READONLY You can't write against a read only replica."},
			refusal{"OOM command not allowed when used memory > 'maxmemory'."},
			refusal{"NOPERM User shop has no permissions to run the 'set' command"},
		},
		dedup.ClassTransient: {
			answer("Error 1062 (23000): Duplicate entry '7' for key 'stock.PRIMARY'"),
			answer("Error 1366 (HY000): Incorrect integer value: 'x' for column 'pieces' at row 1"),
			answer("Error 3024 (HY000): Query execution was interrupted, maximum statement execution time exceeded"),
			answer("order 7 says: Error 1205 (HY000): Lock wait timeout exceeded"), // what others have written
			answer("READONLY is no order"),
			refusal{"WRONGTYPE Operation against a key holding the wrong kind of value"},
		},
	} {
		for _, one := range all {
			b := setup(t, func(config *consumer.Config) { config.StoreRetries = -1 })
			b.nacked(order("7"), failing(errors.Join(fmt.Errorf("take out: %w", one), errTax)))
			require.Equal(t, class, b.events[0].Class, "%v", one)
		}
	}
}
