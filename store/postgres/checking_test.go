package postgres_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// without is a role that has its rights but for one, and gets that back by grant.
func (all troupe) without(t *testing.T, db *pgtest.DB, use store.Use, privilege, on string) (grant func()) {
	t.Helper()
	what, role := privilege+` ON `+table(db, on), pgx.Identifier{all.roles[use]}.Sanitize()
	run := func(sql string) {
		t.Helper()
		_, err := db.Pool.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	run(`REVOKE ` + what + ` FROM ` + role)
	return func() { run(`GRANT ` + what + ` TO ` + role) }
}

// beginning runs something in the background until the test ends.
func beginning(t *testing.T, run func(ctx context.Context) error) {
	t.Helper()
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() { stop(); require.NoError(t, <-ended) })
}

func TestCheck_AMissingRightIsNamedAtTheStartAndAGrantThatComesLaterIsEnough(t *testing.T) {
	t.Parallel()
	db := setup(t)
	all := newTroupe(t, db)
	all.admit(t, db)
	named := func(t *testing.T, log *journal, use store.Use, right string) {
		t.Helper()
		require.Eventually(t, func() bool { return log.has("lacks " + right) }, patience, 10*time.Millisecond)
		require.True(t, log.has(" --for "+string(use)+" --schema "+db.Schema+"` prints the grants that it needs"))
	}
	t.Run("service", func(t *testing.T) {
		grant := all.without(t, db, store.UseService, "INSERT", "inbox")
		var log journal
		billing, err := consumer.New(playing(t, db, all.roles[store.UseService], all.sent[store.UseService]), consumer.Config{
			Name: "billing", Key: consumer.MessageUUID(), NackDelay: time.Millisecond, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		require.NoError(t, err)
		orders := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})
		router := message.NewDefaultRouter(watermill.NopLogger{})
		var handled atomic.Int32
		router.AddConsumerHandler("billing", "orders", orders, func(*message.Message) error { handled.Add(1); return nil }).AddMiddleware(billing.Middleware)
		beginning(t, router.Run)
		named(t, &log, store.UseService, "INSERT on inbox:")
		require.NoError(t, orders.Publish("orders", message.NewMessage("1", nil)))
		require.Eventually(t, func() bool { return log.has(`no attempt is counted" consumer=billing error="role `) }, patience, 10*time.Millisecond)
		require.Zero(t, handled.Load())
		grant()
		require.Eventually(t, func() bool { return handled.Load() == 1 }, patience, 10*time.Millisecond)
	})
	t.Run("relay", func(t *testing.T) { // goes on without
		all.without(t, db, store.UseRelay, "TRUNCATE", "outbox_slot_7")
		append1(t, db, open(t, db), "1")
		var log journal
		published := make(firstTopic, 1)
		relay, err := outbox.NewRelay(playing(t, db, all.roles[store.UseRelay], all.sent[store.UseRelay]), published, outbox.RelayConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		beginning(t, relay.Run)
		named(t, &log, store.UseRelay, "TRUNCATE on outbox_slot_7:")
		require.Equal(t, "notes", <-published)
	})
	t.Run("sweeper", func(t *testing.T) {
		all.without(t, db, store.UseSweeper, "TRUNCATE", "inbox_day_7")
		var log journal
		sweeper, err := consumer.NewSweeper(playing(t, db, all.roles[store.UseSweeper], all.sent[store.UseSweeper]), consumer.SweeperConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		beginning(t, sweeper.Run)
		named(t, &log, store.UseSweeper, "TRUNCATE on inbox_day_7:")
	})
	t.Run("any driver", func(t *testing.T) {
		require.NoError(t, open(t, db).Check(t.Context(), store.UseOperator), "the owner has all")
		require.NoError(t, openSQL(t, db).Check(t.Context(), store.UseOperator))
		empty := pgtest.Open(t)
		require.ErrorIs(t, open(t, empty).Check(t.Context(), store.UseService), store.ErrNoTables)
	})
}
