package failover_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is long for what takes a second on a machine that has time.
const patience = 3 * time.Minute

// pair is a primary with the store's tables and one for invoices, and its replica.
type pair struct {
	t                *testing.T
	primary, replica *embedpg.Server
}

func startPair(t *testing.T) *pair {
	t.Helper()
	p := &pair{t: t, primary: start(t)}
	var err error
	p.replica, err = p.primary.Replica(t.Context(), embedpg.Config{})
	require.NoError(t, err)
	t.Cleanup(p.replica.Stop)
	return p
}

// start starts a server that waits for replicas as it is told to.
func start(t *testing.T) *embedpg.Server {
	t.Helper()
	server, err := embedpg.Start(t.Context(), embedpg.Config{Own: true, Settings: map[string]string{"synchronous_commit": "on"}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	conn, err := pgx.Connect(t.Context(), server.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
	_, err = conn.Exec(t.Context(), `CREATE TABLE invoice (order_id text NOT NULL)`)
	require.NoError(t, err)
	return server
}

// failOver ends the primary and lets the replica write.
func (p *pair) failOver() {
	p.t.Helper()
	p.primary.Stop()
	require.NoError(p.t, p.replica.Promote(p.t.Context()))
}

// run runs statements one after another on a server.
func run(t *testing.T, server *embedpg.Server, statements ...string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), server.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	for _, one := range statements {
		_, err := conn.Exec(t.Context(), one)
		require.NoError(t, err, one)
	}
}

// ask returns a server's answer to a question for one value.
func ask[T any](t *testing.T, server *embedpg.Server, question string, args ...any) (answer T) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), server.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, conn.QueryRow(t.Context(), question, args...).Scan(&answer))
	return answer
}

// port is where a server listens.
func port(t *testing.T, server *embedpg.Server) int {
	t.Helper()
	config, err := pgx.ParseConfig(server.DSN)
	require.NoError(t, err)
	return int(config.Port)
}

// address names the server that writes among those at the ports, as docs/deployment.md asks for.
func address(ports ...int) string {
	hosts := ""
	for i, one := range ports {
		if i > 0 {
			hosts += ","
		}
		hosts += "127.0.0.1:" + strconv.Itoa(one)
	}
	return fmt.Sprintf("postgres://postgres@%s/postgres?sslmode=disable&target_session_attrs=read-write&connect_timeout=1", hosts)
}

// open opens a store at an address. Its COMMITs are broken off soon. Its pool has room for new connections
// beside those that hang: pgx takes 15 s to give one up.
func open(t *testing.T, address string) (*postgres.Store, *pgxpool.Pool) {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), address+"&pool_max_conns=40")
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{EndTimeout: 300 * time.Millisecond})
	require.NoError(t, err)
	return st, pool
}

// invoices are the orders that have one, with their number.
func invoices(t *testing.T, server *embedpg.Server) map[string]int {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), server.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	rows, err := conn.Query(t.Context(), `SELECT order_id, count(*)::int FROM invoice GROUP BY 1`)
	require.NoError(t, err)
	counts := make(map[string]int)
	var order string
	var count int
	_, err = pgx.ForEachRow(rows, []any{&order, &count}, func() error { counts[order] = count; return nil })
	require.NoError(t, err)
	return counts
}

// write writes an order's invoice in the transaction that ctx carries.
func write(ctx context.Context, order string) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, order)
	return err
}
