package consumer_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestHandler_WhoWaitsForAConnectionOfAPoolThatIsUsedUpIsTold(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	w := openWarehouse(t, s.DB)
	pool := w.client(func(config *pgxpool.Config) { config.MaxConns = 2 })
	db := stdlib.OpenDB(*w.client(nil).Config().ConnConfig)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	db.SetMaxOpenConns(1)
	onPool, err := postgres.New(pool, postgres.Config{Schema: s.Schema})
	require.NoError(t, err)
	onDB, err := postgres.NewSQL(db, postgres.Config{Schema: s.Schema})
	require.NoError(t, err)
	other, err := pool.Acquire(t.Context()) // as by another handler
	require.NoError(t, err)
	defer other.Release()
	for name, one := range map[string]struct {
		st    store.Inbox
		write func(msg *message.Message) error
		told  string
	}{
		"pgx": {onPool, func(msg *message.Message) error {
			_, err := pool.Exec(msg.Context(), `INSERT INTO `+w.stock+` VALUES ('7', 1)`)
			return err
		}, "all 2 connections are in use: does the handler use the pool instead of its claim's transaction?"},
		"database/sql": {onDB, func(msg *message.Message) error {
			_, err := db.ExecContext(msg.Context(), `INSERT INTO `+w.stock+` VALUES ('7', 1)`)
			return err
		}, "the only connection is in use: does the handler use the pool instead of its claim's transaction?"},
	} {
		t.Run(name, func(t *testing.T) {
			billing, err := consumer.New(one.st, consumer.Config{
				Name: "billing", Key: consumer.Metadata("order_id"), HandlerTimeout: 300 * time.Millisecond, NackDelay: -1, StoreRetries: -1,
			})
			require.NoError(t, err)
			for ran, began := false, time.Now(); !ran; { // the timeout bounds the claim too, which a slow machine may miss
				require.Less(t, time.Since(began), patience, "the handler does not run: %v", err)
				_, err = billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { ran = true; return nil, one.write(msg) })(order("7"))
			}
			require.ErrorContains(t, err, "handler timeout is over after 300ms")
			require.ErrorContains(t, err, one.told)
		})
	}
}
