package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// execing runs a statement on a handle or in a transaction.
type execing func(ctx context.Context, query string) error

// observing is a program in observe mode, on any driver. Its table notes takes duplicates.
type observing struct {
	*shop
	t  *testing.T
	st interface {
		engine.LeasedStore
		store.Appender
	}
	// exec and read go through the handle, and own gives the handler's transaction.
	exec, read execing
	begin      func(ctx context.Context, strict bool) (execing, func(commit bool) error)
	own        func(ctx context.Context) execing
	inUse      func() int

	mu   sync.Mutex
	log  strings.Builder
	seen map[string]int // as the metric's label
}

const note = `INSERT INTO notes DEFAULT VALUES`

func observeOnEach(t *testing.T, connections int, test func(*testing.T, *observing)) {
	t.Parallel()
	for _, driver := range []string{"pool", "pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			o := &observing{shop: open(t), t: t, seen: map[string]int{}}
			o.admin(`CREATE TABLE notes (id serial)`)
			config := postgres.Config{Schema: o.schema, Logger: slog.New(slog.NewTextHandler(o, nil))}
			if driver == "pool" {
				o.onPool(config, connections)
			} else {
				o.onSQL(config, connections, driver)
			}
			test(t, o)
			await.True(t, patience, time.Millisecond, func() bool { return o.inUse() == 0 }, "all connections are given back")
		})
	}
}

func (o *observing) onPool(config postgres.Config, connections int) {
	pool, err := pgxpool.New(o.t.Context(), fmt.Sprint(o.dsn, "&pool_max_conns=", connections))
	require.NoError(o.t, err)
	o.t.Cleanup(pool.Close)
	st, err := postgres.New(pool, config)
	require.NoError(o.t, err)
	db := st.Joined()
	o.st, o.inUse = st, func() int { return int(pool.Stat().AcquiredConns()) }
	o.exec = func(ctx context.Context, query string) error { return errorOf(db.Exec(ctx, query)) }
	o.read = func(ctx context.Context, query string) error { return db.QueryRow(ctx, query).Scan(new(int)) }
	in := func(tx pgx.Tx, err error) execing {
		require.NoError(o.t, err)
		return func(ctx context.Context, query string) error { return errorOf(tx.Exec(ctx, query)) }
	}
	o.own = func(ctx context.Context) execing { return in(postgres.TxFrom(ctx)) }
	o.begin = func(ctx context.Context, strict bool) (execing, func(bool) error) {
		tx, err := db.BeginTx(ctx, pgx.TxOptions{IsoLevel: map[bool]pgx.TxIsoLevel{true: pgx.Serializable}[strict]})
		return in(tx, err), func(commit bool) error {
			return map[bool]func(context.Context) error{true: tx.Commit, false: tx.Rollback}[commit](ctx)
		}
	}
}

func (o *observing) onSQL(config postgres.Config, connections int, driver string) {
	pool := o.sql(o.t, driver)
	pool.SetMaxOpenConns(connections)
	st, err := postgres.NewSQL(pool, config)
	require.NoError(o.t, err)
	db := st.Joined()
	o.t.Cleanup(func() { _ = db.Close() })
	o.st, o.inUse = st, func() int { return pool.Stats().InUse }
	o.exec = func(ctx context.Context, query string) error { return errorOf(db.ExecContext(ctx, query)) }
	o.read = func(ctx context.Context, query string) error { return db.QueryRowContext(ctx, query).Scan(new(int)) }
	in := func(tx *sql.Tx, err error) execing {
		require.NoError(o.t, err)
		return func(ctx context.Context, query string) error { return errorOf(tx.ExecContext(ctx, query)) }
	}
	o.own = func(ctx context.Context) execing { return in(postgres.SQLTxFrom(ctx)) }
	o.begin = func(ctx context.Context, strict bool) (execing, func(bool) error) {
		tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: map[bool]sql.IsolationLevel{true: sql.LevelSerializable}[strict]})
		return in(tx, err), func(commit bool) error { return map[bool]func() error{true: tx.Commit, false: tx.Rollback}[commit]() }
	}
}

func (o *observing) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.log.Write(line)
}

func (o *observing) logged() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.log.String()
}

func (o *observing) counted(label string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.seen[label]
}

func (o *observing) admin(query string) {
	require.NoError(o.t, errorOf(o.pool.Exec(o.t.Context(), query)))
}

func (o *observing) rows(table string) (n int) {
	require.NoError(o.t, o.pool.QueryRow(o.t.Context(), `SELECT count(*) FROM `+table).Scan(&n))
	return n
}

func (o *observing) config(config consumer.Config) consumer.Config {
	config.Name, config.Logger, config.NackDelay = "billing", slog.New(slog.NewTextHandler(o, nil)), -1
	if config.Mode == "" {
		config.Mode = dedup.Observe
	}
	if config.Key == nil {
		config.Key = consumer.MessageUUID()
	}
	config.OnEvent = func(_ context.Context, event consumer.Event) {
		o.mu.Lock()
		defer o.mu.Unlock()
		if event.Kind == consumer.EventObserved {
			o.seen[string(event.Verdict)+string(event.Class)]++
		}
	}
	return config
}

func (o *observing) consumer(config consumer.Config) *consumer.Consumer {
	made, err := consumer.New(o.st, o.config(config))
	require.NoError(o.t, err)
	return made
}

func (o *observing) note(ctx context.Context) error { return o.exec(ctx, note) }

func (o *observing) publish(ctx context.Context) error {
	return o.st.Append(ctx, store.Message{Topic: "invoices", Payload: []byte("{}")})
}

func numbered(n int) consumer.Delivery { return consumer.Delivery{Topic: "orders", ID: fmt.Sprint(n)} }

func TestObserve_HoldsNoConnectionWhileItsHandlerIsOnThePool(t *testing.T) {
	observeOnEach(t, 1, func(t *testing.T, o *observing) {
		const many = 20
		billing := o.consumer(consumer.Config{})
		engine.CoreOf(billing).JoinService(engine.Service{Loop: true})
		var running sync.WaitGroup
		var all errgroup.Group
		running.Add(many)
		for n := range many {
			all.Go(func() error {
				return client.Once(t.Context(), billing, numbered(n), func(ctx context.Context) error {
					o.own(ctx) // as a service does
					err := errors.Join(o.note(ctx), o.publish(ctx), o.note(ctx))
					running.Done()
					running.Wait()
					return err
				})
			})
		}
		require.NoError(t, all.Wait())
		require.Equal(t, []int{2 * many, many, many}, []int{o.rows("notes"), o.rows(o.schema + ".outbox"), o.rows(o.schema + ".inbox")})
		require.NotContains(t, o.logged(), "handler")
	})
}

func TestObserve_ClaimsOnlyAfterASuccessAndEnforceSkipsThat(t *testing.T) {
	observeOnEach(t, 4, func(t *testing.T, o *observing) {
		billing := o.consumer(consumer.Config{})
		failing := func(ctx context.Context) error { return errors.Join(o.publish(ctx), io.EOF) }
		require.ErrorIs(t, client.Once(t.Context(), billing, numbered(0), failing), io.EOF)
		require.NoError(t, client.Once(t.Context(), billing, numbered(1), func(context.Context) error {
			require.Zero(t, o.rows(o.schema+".inbox"))
			return client.Once(t.Context(), billing, numbered(1), o.note)
		}))
		require.ErrorIs(t, client.Once(t.Context(), billing, numbered(1), failing), io.EOF)
		require.Equal(t, map[string]int{"replay": 2}, o.seen)
		require.Zero(t, o.rows(o.schema+".outbox"))
		for range 25 {
			require.NoError(t, client.Once(t.Context(), billing, numbered(1), func(ctx context.Context) error { return o.read(ctx, `SELECT 1`) }))
		}
		require.NotContains(t, o.logged(), "handler")

		enforcing := o.consumer(consumer.Config{Mode: dedup.Enforce})
		for _, sent := range []time.Time{{}, time.Now(), time.Unix(time.Now().UnixMilli(), 0)} {
			again := numbered(1)
			again.Sent = sent
			require.NoError(t, client.Deliver(t.Context(), enforcing, again, o.note))
		}
		require.NoError(t, client.Deliver(t.Context(), enforcing, numbered(0), o.note))
		require.Equal(t, 2, o.rows("notes"))
	})
}

func TestObserve_AHandlerThatUsesItsTransactionCommitsWithTheClaim(t *testing.T) {
	observeOnEach(t, 1, func(t *testing.T, o *observing) {
		billing := o.consumer(consumer.Config{})
		for _, result := range []error{io.EOF, nil} {
			require.ErrorIs(t, client.Once(t.Context(), billing, numbered(1), func(ctx context.Context) error {
				require.NoError(t, errors.Join(o.publish(ctx), o.own(ctx)(ctx, note), o.note(ctx), o.publish(ctx)))
				return result
			}), result)
		}
		require.Equal(t, []int{2, 2, 1}, []int{o.rows("notes"), o.rows(o.schema + ".outbox"), o.rows(o.schema + ".inbox")})

		runs := 0
		require.Error(t, client.Once(t.Context(), billing, numbered(2), func(ctx context.Context) error {
			runs++
			require.Error(t, o.own(ctx)(ctx, note+`; SELECT pg_terminate_backend(pg_backend_pid())`))
			return nil
		}))
		require.Equal(t, []int{1, 2}, []int{runs, o.rows("notes")}, "a failed COMMIT is not retried")
	})
}

func TestObserve_RunsOnceWithoutItsTables(t *testing.T) {
	observeOnEach(t, 1, func(t *testing.T, o *observing) {
		billing := o.consumer(consumer.Config{})
		paying, err := consumer.NewLeased(o.st, consumer.LeasedConfig{Config: o.config(consumer.Config{}), Recovery: consumer.Manual()})
		require.NoError(t, err)
		o.admin(`ALTER SCHEMA ` + o.schema + ` RENAME TO gone_` + o.schema)
		defer o.admin(`ALTER SCHEMA gone_` + o.schema + ` RENAME TO ` + o.schema)
		inOwn := func(ctx context.Context) error { return o.own(ctx)(ctx, note) }
		require.NoError(t, client.Once(t.Context(), billing, numbered(1), o.note))
		require.NoError(t, client.Once(t.Context(), billing, numbered(2), inOwn))
		require.Equal(t, 1, strings.Count(o.logged(), "observe mode can't use the store"))
		require.NoError(t, client.Once(t.Context(), paying, numbered(3), func(ctx context.Context) error { return consumer.Settle(ctx, inOwn) }))
		require.Equal(t, []int{3, 3}, []int{o.rows("notes"), o.counted("infrastructure")})
		require.Error(t, client.Once(t.Context(), billing, numbered(4), o.publish), "an event is not lost in silence")
	})
}

func TestObserve_GoesOnBesideAFullPool(t *testing.T) {
	observeOnEach(t, 1, func(t *testing.T, o *observing) {
		billing, runs := o.consumer(consumer.Config{}), 0
		_, end := o.begin(t.Context(), false)
		for n := range 20 {
			require.NoError(t, client.Once(t.Context(), billing, numbered(n), func(context.Context) error { runs++; return nil }))
		}
		require.NoError(t, end(false))
		require.Equal(t, []int{20, 20}, []int{runs, o.counted("infrastructure")})
	})
}

func TestObserve_RunsWhatHasNoKey(t *testing.T) {
	observeOnEach(t, 1, func(t *testing.T, o *observing) {
		billing := o.consumer(consumer.Config{
			Key:   consumer.KeyFunc(func(*message.Message) (dedup.Key, error) { panic("no key") }),
			Stamp: func(*message.Message) time.Time { panic("no time") },
		})
		require.NoError(t, client.Once(t.Context(), billing, numbered(1), o.note))
		require.NoError(t, errorOf(billing.Do(t.Context(), dedup.Key{}, o.note)))
		require.Equal(t, []int{2, 2}, []int{o.rows("notes"), o.counted("invalid_key")})
	})
}

func TestObserve_OnlyTellsOfHandlerTimeout(t *testing.T) {
	observeOnEach(t, 1, func(t *testing.T, o *observing) {
		billing := o.consumer(consumer.Config{HandlerTimeout: 50 * time.Millisecond})
		require.NoError(t, client.Once(t.Context(), billing, numbered(1), func(ctx context.Context) error {
			require.NoError(t, o.own(ctx)(ctx, note))
			await.True(t, patience, time.Millisecond, func() bool { return strings.Contains(o.logged(), "longer than HandlerTimeout") }, "it is logged")
			await.True(t, patience, 10*time.Millisecond, func() bool {
				return o.rows(`pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction' AND state_change < now() - interval '200 ms'`) > 0
			}, "the transaction outlasts the limit of Enforce")
			return o.note(ctx)
		}))
		require.Equal(t, 2, o.rows("notes"))
	})
}

func TestObserve_TellsWhatEnforceRefuses(t *testing.T) {
	observeOnEach(t, 4, func(t *testing.T, o *observing) {
		var later func() error // runs after the delivery
		beside := func(other func(context.Context) error) func(context.Context) error {
			return func(ctx context.Context) error {
				_, end := o.begin(ctx, false)
				return errors.Join(other(ctx), end(false))
			}
		}
		var number atomic.Int32
		for _, c := range []struct {
			says   string
			handle func(ctx context.Context) error
		}{
			{"goroutine", func(ctx context.Context) error { later = func() error { return o.note(ctx) }; return nil }},
			{"BeginTx", func(ctx context.Context) error { return o.exec(ctx, `BEGIN; `+note+`; COMMIT`) }},
			{"Isolation", func(ctx context.Context) error { _, end := o.begin(ctx, true); return end(true) }},
			{"open", func(ctx context.Context) error {
				_, end := o.begin(ctx, false)
				later = func() error { return end(true) }
				return nil
			}},
			{"rollback", beside(o.note)},
			{"rollback", beside(o.publish)},
			{"began without it", func(ctx context.Context) error {
				in, end := o.begin(t.Context(), false)
				return errors.Join(in(ctx, note), end(true))
			}},
			{"SQLSTATE 22012", func(ctx context.Context) error {
				assert.Error(t, o.read(ctx, `SELECT 1 / (random() * 0)::int`))
				return nil
			}},
			{"", func(ctx context.Context) error {
				assert.Error(t, o.exec(ctx, `INSERT INTO invoices VALUES (NULL, 1)`))
				in, end := o.begin(ctx, false)
				return errors.Join(in(context.Background(), note), o.read(ctx, `SELECT 1`), end(false), o.note(ctx))
			}},
		} {
			o.log.Reset()
			clear(o.seen)
			billing := o.consumer(consumer.Config{})
			for range 2 {
				later = func() error { return nil }
				require.NoError(t, client.Once(t.Context(), billing, numbered(int(number.Add(1))), c.handle), c.says)
				require.NoError(t, later(), c.says)
			}
			if c.says == "" {
				require.NotContains(t, o.logged(), "handler")
				require.Empty(t, o.seen)
				continue
			}
			require.Regexp(t, `Enforce would refuse this: .*`+c.says+`.* consumer=billing`, o.logged())
			require.Equal(t, []int{1, 2}, []int{strings.Count(o.logged(), "would refuse"), o.counted("refused")}, c.says)
		}

		require.NoError(t, client.Once(t.Context(), o.consumer(consumer.Config{}), numbered(0), func(context.Context) error { return o.note(context.Background()) }))
		require.Regexp(t, `Enforce would refuse this: the handler has run INSERT notes without its context.* consumer=billing`, o.logged())
	})
}

func TestObserve_ALoopsServiceLeavesRepositoriesOnThePool(t *testing.T) {
	t.Parallel()
	const many = 20
	o := &observing{shop: open(t), t: t}
	o.admin(`CREATE TABLE notes (id serial)`)
	pool, feed := o.sql(t, "postgres"), &loop.Broker{Horizon: time.Hour}
	pool.SetMaxOpenConns(10)
	s := oncebox.New(oncebox.SQL(pool, postgres.Config{Schema: o.schema}), oncebox.Config{Broker: feed, Logger: slog.New(slog.NewTextHandler(o, nil))})
	db := s.Store().(*postgres.SQLStore).Joined()
	defer func() { require.NoError(t, db.Close()) }()
	type placed struct {
		ID string `json:"id" once:"key,nofingerprint"`
	}
	var running sync.WaitGroup
	running.Add(many)
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ *sql.Tx, _ placed) error {
		err := errorOf(db.ExecContext(ctx, note))
		running.Done()
		running.Wait()
		return err
	})
	s.Configure(func(c *oncebox.Settings) { c.Mode = dedup.Observe })
	ctx, stop := context.WithCancel(t.Context())
	var service, all errgroup.Group
	service.Go(func() error { return s.Run(ctx) })
	for n := range many {
		id := strings.Repeat("o", n) // the first has no key
		all.Go(func() error {
			return feed.Deliver(ctx, "billing", consumer.Delivery{Payload: fmt.Appendf(nil, `{"id": %q}`, id)})
		})
	}
	err := all.Wait()
	stop()
	require.NoError(t, errors.Join(err, service.Wait()))
	require.Equal(t, []int{many, many - 1}, []int{o.rows("notes"), o.rows(o.schema + ".inbox")})
}
