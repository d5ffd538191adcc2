package growth_test

import (
	"context"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// settling is how long a service gets to start and to back off, before its statements are counted.
const settling = 30 * time.Second

// idlePerMinute counts the statements of a service with three consumers and a job on the SQL broker, while no message
// comes. BEGIN and COMMIT count too. more adds to the service.
func idlePerMinute(t *testing.T, more ...func(*oncebox.Service[pgx.Tx])) int64 {
	var sent counter
	config := must(pgxpool.ParseConfig(pgtest.Installed(t)))
	config.MaxConns, config.ConnConfig.Tracer = 16, &sent
	pool := must(pgxpool.NewWithConfig(t.Context(), config))
	defer pool.Close()

	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{Broker: sqlqueue.Broker{Create: true}, Logger: slog.New(slog.DiscardHandler)})
	for _, name := range []string{"billing", "shipping", "mailing"} {
		oncebox.Handle(s, name, name, func(context.Context, pgx.Tx, order) error { return nil })
	}
	s.Job(jobs.Config{Name: "report", Every: day, Recovery: dedup.SafeToRepeat, Do: func(context.Context, time.Time) error { return nil }})
	for _, add := range more {
		add(s)
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var counted atomic.Int64
	time.AfterFunc(settling, func() { sent.Store(0) })
	time.AfterFunc(settling+time.Minute, func() { counted.Store(sent.Load()); stop() })
	require.NoError(t, s.Run(ctx))
	return counted.Load()
}

type order struct {
	ID string `once:"key,nofingerprint"`
}

// waiting adds a saga with so many instances, which wait for an event.
func waiting(instances int) func(*oncebox.Service[pgx.Tx]) {
	return func(s *oncebox.Service[pgx.Tx]) {
		key := func(o order) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: o.ID} }
		checkout := oncebox.AddSaga(s, saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
			{Name: "paid", Timeout: day, Do: oncebox.Await[order](s, "clearing", "payments", key, nil)},
		}})
		s.Go(func(ctx context.Context) error {
			for i := range instances {
				if _, err := checkout.Start(ctx, key(order{strconv.Itoa(i)}), order{}); err != nil {
					return err
				}
			}
			<-ctx.Done()
			return nil
		})
	}
}

// counter is a tracer of pgx that counts statements.
type counter struct{ atomic.Int64 }

func (c *counter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     { c.Add(1) }
func (c *counter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) { c.Add(1) }
func (*counter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)       {}

func (*counter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (*counter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}
