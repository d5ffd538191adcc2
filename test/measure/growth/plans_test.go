package growth_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// Postgres plans a prepared statement for each of its first five calls. It goes on with that for ever if a plan for any arguments
// seems dearer. A statement that is not prepared is planned at each call too.

// mostPlans allows for those five, and for the store's rare statements.
const mostPlans = 12

// plans is a tracer of pgx that notes how often each statement was planned on one connection.
type plans struct {
	counter
	mu         sync.Mutex
	unprepared map[*pgx.Conn]map[string]int
	most       map[string]int
}

func (p *plans) note(conn *pgx.Conn, sql string, args []any) {
	if len(args) == 0 || args[0] != any(pgx.QueryExecModeExec) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unprepared[conn] == nil {
		p.unprepared[conn] = make(map[string]int)
	}
	p.unprepared[conn][sql]++
	p.most[sql] = max(p.most[sql], p.unprepared[conn][sql])
}

func (p *plans) TraceQueryStart(ctx context.Context, conn *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	p.note(conn, query.SQL, query.Args)
	return ctx
}

func (p *plans) TraceBatchQuery(_ context.Context, conn *pgx.Conn, query pgx.TraceBatchQueryData) {
	p.note(conn, query.SQL, query.Args)
}

// read asks a connection before it closes.
func (p *plans) read(conn *pgconn.PgConn) {
	results, _ := conn.Exec(context.Background(), `SELECT statement, custom_plans FROM pg_prepared_statements WHERE parameter_types <> '{}'`).ReadAll()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, result := range results {
		for _, row := range result.Rows {
			var count int
			must(fmt.Sscan(string(row[1]), &count))
			p.most[string(row[0])] = max(p.most[string(row[0])], count)
		}
	}
}

type billed struct {
	ID string `once:"key,nofingerprint"`
}

type placed struct {
	ID      string `once:"key"`
	Account string `once:"order"`
	Cents   int    `once:"same"`
}

func TestStatements_OnTheWayOfAMessageAndItsEventKeepTheirPlans(t *testing.T) {
	for name, change := range map[string]func(*oncebox.Settings){
		"one by one": func(*oncebox.Settings) {},
		"in lanes":   func(c *oncebox.Settings) { c.Concurrency = 2 },
		"in batches": func(c *oncebox.Settings) { c.Batch = 10 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			most := planned(t, change)
			require.Greater(t, len(most), 10, "statements were seen")
			for sql, count := range most {
				assert.LessOrEqual(t, count, mostPlans, "%.300s", strings.Join(strings.Fields(sql), " "))
			}
		})
	}
}

// planned runs a service in which each order leads to an event, which a leased handler takes.
func planned(t *testing.T, change func(*oncebox.Settings)) map[string]int {
	const waves, each = 100, 4
	seen := &plans{unprepared: make(map[*pgx.Conn]map[string]int), most: make(map[string]int)}
	config := must(pgxpool.ParseConfig(pgtest.Installed(t)))
	config.MaxConns, config.ConnConfig.Tracer = 6, seen
	config.BeforeClose = func(conn *pgx.Conn) { seen.read(conn.PgConn()) }
	pool := must(pgxpool.NewWithConfig(t.Context(), config))
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{Broker: sqlqueue.Broker{Create: true}, NoSignals: true, Logger: slog.New(slog.DiscardHandler)})
	var paid atomic.Int64
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ pgx.Tx, o placed) error {
		return oncebox.Publish(ctx, "invoices", billed{o.ID})
	})
	oncebox.HandleLeased(s, "paying", "invoices", consumer.Manual(),
		func(context.Context, billed) (bool, error) { return true, nil },
		func(context.Context, pgx.Tx, billed, bool) error { paid.Add(1); return nil })
	s.Configure(change, "billing")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s.Go(func(context.Context) error {
		defer stop()
		for wave := range int64(waves) {
			check(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				for i := range each {
					check(s.PublishTx(ctx, tx, "orders", placed{fmt.Sprint(wave, "-", i), fmt.Sprint(i), 1}))
				}
				return nil
			}))
			await.True(t, time.Minute, time.Millisecond, func() bool { return paid.Load() >= (wave+1)*each }, "the wave is paid")
		}
		return nil
	})
	require.NoError(t, s.Run(ctx))
	pool.Close()
	return seen.most
}
