package consumer_test

import (
	"bytes"
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// clerk is a service with a table of its own, on one of the drivers, whose log is read.
type clerk struct {
	t     *testing.T
	db    *sql.DB // the pool, also of the pgx store
	store store.Inbox
	write string

	mu  sync.Mutex
	log bytes.Buffer
}

func (c *clerk) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

// warnings are those of handlers that write outside of their claims.
func (c *clerk) warnings() (lines []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for line := range strings.Lines(c.log.String()) {
		if strings.Contains(line, "outside of its claim") {
			lines = append(lines, line)
		}
	}
	return lines
}

func newClerk(t *testing.T, onSQL bool) *clerk {
	t.Helper()
	base := pgtest.Migrated(t)
	table := pgx.Identifier{base.Schema, "ledger"}.Sanitize()
	_, err := base.Pool.Exec(t.Context(), `CREATE TABLE `+table+` (entry text NOT NULL)`)
	require.NoError(t, err)
	c := &clerk{t: t, db: stdlib.OpenDBFromPool(base.Pool), write: `INSERT INTO ` + table + ` VALUES ('one')`}
	t.Cleanup(func() { _ = c.db.Close() })
	config := postgres.Config{Schema: base.Schema}
	if onSQL {
		c.store, err = postgres.NewSQL(c.db, config)
	} else {
		c.store, err = postgres.New(base.Pool, config)
	}
	require.NoError(t, err)
	return c
}

func (c *clerk) consumer(mode dedup.Mode) *consumer.Consumer {
	c.t.Helper()
	made, err := consumer.New(c.store, consumer.Config{
		Name: "clerk", Key: consumer.Metadata("order_id"), Mode: mode, Logger: slog.New(slog.NewTextHandler(c, nil)),
	})
	require.NoError(c.t, err)
	return made
}

func (c *clerk) throughThePool(ctx context.Context) error {
	_, err := c.db.ExecContext(ctx, c.write)
	return err
}

// inTheClaim asks for the transaction of whichever driver the store has.
func (c *clerk) inTheClaim(ctx context.Context) error {
	if tx, err := postgres.TxFrom(ctx); err == nil {
		_, err := tx.Exec(ctx, c.write)
		return err
	}
	tx, err := postgres.SQLTxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, c.write)
	return err
}

func eachDriver(t *testing.T, test func(t *testing.T, c *clerk)) {
	t.Helper()
	for name, onSQL := range map[string]bool{"pgx": false, "database/sql": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newClerk(t, onSQL))
		})
	}
}

func TestMiddleware_HandlerThatWritesBesideItsClaimIsToldAtItsFirstMessage(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, c *clerk) {
		handler := c.consumer(dedup.Enforce).Middleware(func(msg *message.Message) ([]*message.Message, error) {
			return nil, c.throughThePool(msg.Context())
		})
		_, err := handler(order("1"))
		require.NoError(t, err)
		require.Len(t, c.warnings(), 1)
		require.Contains(t, c.warnings()[0], "consumer=clerk")
		require.Contains(t, c.warnings()[0], "TxFrom(ctx)", "what to do")
		_, err = handler(order("2"))
		require.NoError(t, err)
		require.Len(t, c.warnings(), 1, "once is enough")
	})
}

func TestDo_CallThatWritesBesideItsClaimIsTold(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, c *clerk) {
		_, err := c.consumer(dedup.Enforce).RunOnce(t.Context(), "report", time.Hour, c.throughThePool)
		require.NoError(t, err)
		require.Len(t, c.warnings(), 1)
	})
}

func TestMiddleware_HonestHandlersAreNotWarned(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		mode   dedup.Mode
		handle func(c *clerk, msg *message.Message) ([]*message.Message, error)
	}{
		"it writes in the claim's transaction": {dedup.Enforce, func(c *clerk, msg *message.Message) ([]*message.Message, error) {
			return nil, c.inTheClaim(msg.Context())
		}},
		"it only sends": {dedup.Enforce, func(c *clerk, msg *message.Message) ([]*message.Message, error) {
			return nil, c.store.(store.Appender).Append(msg.Context(), store.Message{Topic: "invoices"})
		}},
		"it has nothing to do": {dedup.Enforce, func(*clerk, *message.Message) ([]*message.Message, error) {
			return nil, nil
		}},
		"it knows its transaction, and also writes a log beside it": {dedup.Enforce, func(c *clerk, msg *message.Message) ([]*message.Message, error) {
			if err := c.inTheClaim(msg.Context()); err != nil {
				return nil, err
			}
			return nil, c.throughThePool(context.WithoutCancel(msg.Context()))
		}},
		"it is only observed": {dedup.Observe, func(c *clerk, msg *message.Message) ([]*message.Message, error) {
			return nil, c.throughThePool(msg.Context())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDriver(t, func(t *testing.T, c *clerk) {
				handler := c.consumer(one.mode).Middleware(func(msg *message.Message) ([]*message.Message, error) {
					return one.handle(c, msg)
				})
				for _, id := range []string{"1", "2"} {
					_, err := handler(order(id))
					require.NoError(t, err)
				}
				require.Empty(t, c.warnings())
			})
		})
	}
}

func TestMiddleware_HandlerThatNeverAsksForItsTransactionIsToldInTheEnd(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, c *clerk) {
		handler := c.consumer(dedup.Enforce).Middleware(func(*message.Message) ([]*message.Message, error) {
			return nil, nil // as seen from the database, when it charges a card
		})
		for i := range 25 {
			_, err := handler(order(string(rune('a' + i))))
			require.NoError(t, err)
		}
		require.Len(t, c.warnings(), 1)
		require.Contains(t, c.warnings()[0], "20 times")
		require.Contains(t, c.warnings()[0], "consumer.NewLeased")
	})
}
