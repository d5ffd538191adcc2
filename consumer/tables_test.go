package consumer_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// lines is a log that is read while it is written.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func TestMiddleware_ProgramWithoutTablesIsToldBeforeAnyMessageAndGoesOnWhenTheyAreThere(t *testing.T) {
	t.Parallel()
	s := &shop{DB: pgtest.Open(t), t: t, channel: gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})}
	var log lines
	billing := s.consumer(func(config *consumer.Config) { config.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	defer s.run(func(router *message.Router) {
		router.AddConsumerHandler("billing", "orders", s.subscribe(), s.write).AddMiddleware(billing.Middleware)
	})()
	s.await("a line names the remedy", func() bool {
		return strings.Contains(log.String(), "make them with `oncebox migrate up --schema "+s.Schema+"`")
	})
	require.Contains(t, log.String(), "schema "+s.Schema+" lacks some or all of oncebox's tables")

	conn, err := pgx.Connect(t.Context(), s.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{Schema: s.Schema}))
	s.exec(`CREATE TABLE effect (topic text NOT NULL, order_id text NOT NULL)`)
	s.publish("orders", "o1")
	s.await("the message is handled", func() bool { return s.handled()["orders"] == 1 })
}

// untabled is a store whose database has no tables.
type untabled struct{ *memory.Store }

func (untabled) Begin(context.Context, store.Claim) (store.Unit, *store.Held, error) {
	return nil, nil, fmt.Errorf("%w: %w", store.ErrUnavailable, store.ErrNoTables)
}

func (untabled) Reports(context.Context, int) ([]store.Reported, error) {
	return nil, store.ErrNoTables
}

func TestMiddleware_MissingTablesAreToldOnceWhetherMessagesComeOrNot(t *testing.T) {
	t.Parallel()
	for name, messages := range map[string]int{"no message": 0, "messages": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var log lines
				billing, err := consumer.New(untabled{memory.New()}, consumer.Config{
					Name: "billing", Key: consumer.Metadata("order_id"), Logger: slog.New(slog.NewTextHandler(&log, nil)),
				})
				require.NoError(t, err)
				orders := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})
				for i := range messages {
					require.NoError(t, orders.Publish("orders", order(fmt.Sprint(i))))
				}
				router := message.NewDefaultRouter(watermill.NopLogger{})
				router.AddConsumerHandler("billing", "orders", orders, func(*message.Message) error { return nil }).AddMiddleware(billing.Middleware)
				ctx, stop := context.WithCancel(t.Context())
				ended := make(chan error, 1)
				go func() { ended <- router.Run(ctx) }()
				time.Sleep(time.Minute)
				require.Equal(t, 1, strings.Count(log.String(), "level="), log.String())
				stop()
				require.NoError(t, <-ended)
				require.NoError(t, orders.Close())
			})
		})
	}
}
