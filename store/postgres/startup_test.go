package postgres_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// journal is a log that is read while it is written.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(line)
}

func (j *journal) has(text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Contains(j.text.String(), text)
}

// firstTopic is a sink that tells of the first message.
type firstTopic chan string

func (s firstTopic) Publish(_ context.Context, page outbox.Page) []error {
	for _, one := range page.Messages {
		select {
		case s <- one.Topic:
		default:
		}
	}
	return make([]error, len(page.Messages))
}

// What runs without messages is told of missing tables when it starts, and goes on when they are there.
func TestRun_WithoutTablesIsToldAndGoesOnWhenTheyAreThere(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	st := open(t, db)
	logs := map[string]*journal{"relay": {}, "sweeper": {}, "runner": {}}
	to := func(name string) *slog.Logger { return slog.New(slog.NewTextHandler(logs[name], nil)) }

	published, swept := make(firstTopic, 1), make(chan struct{}, 1)
	relay, err := outbox.NewRelay(st, published, outbox.RelayConfig{Logger: to("relay")})
	require.NoError(t, err)
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{Logger: to("sweeper"), OnEvent: func(_ context.Context, event consumer.SweepEvent) {
		if event.Err == nil {
			select {
			case swept <- struct{}{}:
			default:
			}
		}
	}})
	require.NoError(t, err)
	order, err := saga.New(st, saga.Definition[int]{Name: "order", Steps: []saga.Step[int]{
		{Name: "confirm", Do: saga.Local(func(context.Context, *int) error { return nil })},
	}})
	require.NoError(t, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{Logger: to("runner")}, order)
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	var running errgroup.Group
	for _, run := range []func(context.Context) error{relay.Run, sweeper.Run, runner.Run} {
		running.Go(func() error { return run(ctx) })
	}
	defer func() {
		stop()
		require.NoError(t, running.Wait())
	}()
	for name, log := range logs {
		require.Eventually(t, func() bool { return log.has("make them with `oncebox migrate up --schema " + db.Schema + "`") }, patience, 10*time.Millisecond, name)
	}

	conn, err := pgx.Connect(t.Context(), db.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{Schema: db.Schema}))
	require.NoError(t, pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error {
		return st.Tx(tx).Append(t.Context(), store.Message{Topic: "invoices"})
	}))
	require.Equal(t, "invoices", <-published)
	<-swept
	key := dedup.Key{Scope: dedup.Global, ID: "1"}
	_, err = order.Start(t.Context(), key, 1)
	require.NoError(t, err)
	ended, err := order.Wait(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, store.SagaCompleted, ended.Status)
}
