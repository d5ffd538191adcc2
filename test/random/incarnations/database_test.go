package incarnations

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

const patience, lookEvery = 3 * time.Minute, 50 * time.Millisecond

// database has one address, which follows its primary.
type database struct {
	t       *testing.T
	dsn     string
	primary atomic.Pointer[embedpg.Server]
}

func serverConfig() embedpg.Config {
	return embedpg.Config{Own: true, Settings: map[string]string{"synchronous_commit": "on"}}
}

func startDatabase(t *testing.T) *database {
	d := &database{t: t}
	d.primary.Store(d.started(embedpg.Start(t.Context(), serverConfig())))
	front, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = front.Close() })
	go func() {
		for {
			client, err := front.Accept()
			if err != nil {
				return
			}
			go d.forward(client)
		}
	}()
	d.dsn = fmt.Sprintf("postgres://postgres@%s/postgres?sslmode=disable", front.Addr())
	require.NoError(t, d.exec(`CREATE TABLE booked (place bigserial, number int, account text)`))
	return d
}

func (d *database) forward(client net.Conn) {
	defer client.Close()
	config, _ := pgx.ParseConfig(d.primary.Load().DSN)
	server, err := new(net.Dialer).DialContext(d.t.Context(), "tcp", net.JoinHostPort(config.Host, fmt.Sprint(config.Port)))
	if err != nil {
		return
	}
	go func() { _, _ = io.Copy(server, client); _ = server.Close() }()
	_, _ = io.Copy(client, server)
}

func (d *database) started(server *embedpg.Server, err error) *embedpg.Server {
	d.t.Helper()
	require.NoError(d.t, err)
	d.t.Cleanup(server.Stop)
	return server
}

func (d *database) exec(sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(d.t.Context(), patience)
	defer cancel()
	conn, err := pgx.Connect(ctx, d.dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql, args...)
	return err
}

// rowsOf returns the result of a query, whose columns are the fields of T.
func rowsOf[T any](d *database, sql string) []T {
	d.t.Helper()
	conn, err := pgx.Connect(d.t.Context(), d.dsn)
	require.NoError(d.t, err)
	defer conn.Close(d.t.Context())
	rows, _ := conn.Query(d.t.Context(), sql)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[T])
	require.NoError(d.t, err)
	return all
}

// A fault calls meanwhile once, at the time in which it would lose writes.
type fault struct {
	name   string
	loses  bool
	strike func(d *database, meanwhile func())
}

const snapshotInPlace = "snapshot in place"

var faults = []fault{
	{"restart", false, func(d *database, meanwhile func()) {
		require.NoError(d.t, d.primary.Load().Halt(d.t.Context()))
		meanwhile()
		require.NoError(d.t, d.primary.Load().Resume(d.t.Context()))
	}},
	{"synchronous failover", false, func(d *database, meanwhile func()) {
		replica := d.started(d.primary.Load().Replica(d.t.Context(), serverConfig()))
		require.NoError(d.t, d.exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`))
		require.NoError(d.t, d.exec(`SELECT pg_reload_conf()`))
		await.True(d.t, patience, lookEvery, func() bool {
			return len(rowsOf[struct{ PID int }](d, `SELECT pid FROM pg_stat_replication WHERE sync_state = 'sync'`)) == 1
		}, "the replica does not become synchronous")
		meanwhile()
		d.promote(replica)
	}},
	{"lagging failover", true, func(d *database, meanwhile func()) {
		replica := d.started(d.primary.Load().Replica(d.t.Context(), serverConfig()))
		require.NoError(d.t, replica.CutOff(d.t.Context()))
		meanwhile()
		d.promote(replica)
	}},
	{snapshotInPlace, true, func(d *database, meanwhile func()) {
		snapshot := d.started(d.primary.Load().Snapshot(d.t.Context(), serverConfig()))
		meanwhile()
		d.primary.Load().Stop()
		d.primary.Store(snapshot)
	}},
}

func (d *database) promote(replica *embedpg.Server) {
	d.primary.Load().Stop()
	require.NoError(d.t, replica.Promote(d.t.Context()))
	d.primary.Store(replica)
}
