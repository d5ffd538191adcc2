package failover_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/test/env/programs"
)

// pooler is a PgBouncer in transaction mode that knows no prepared statements.
type pooler struct {
	t   *testing.T
	dir string // of its settings and its socket
}

// startPooler starts one in front of a server.
func startPooler(t *testing.T, server *embedpg.Server) *pooler {
	t.Helper()
	program, err := programs.PgBouncer.Find()
	require.NoError(t, err)
	account, err := embedpg.Account()
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "oncebox-pooler-*")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if account != nil {
		require.NoError(t, os.Chown(dir, int(account.Uid), int(account.Gid)))
	}
	p := &pooler{t: t, dir: dir}
	p.name(server)
	process, err := daemon.Start(t.Context(), daemon.Config{
		Path: program, Args: []string{p.settings()}, Dir: dir, Account: account,
		Ready: func(ctx context.Context) error { return p.do(ctx, "SHOW VERSION") },
	})
	require.NoError(t, err)
	t.Cleanup(process.Stop)
	return p
}

func (p *pooler) settings() string { return filepath.Join(p.dir, "pgbouncer.ini") }

// address is that of one of its databases.
func (p *pooler) address(database string) string {
	return fmt.Sprintf("postgres://postgres@/%s?host=%s&port=6432&default_query_exec_mode=exec", database, p.dir)
}

// name writes the settings, with the server that connections go to.
func (p *pooler) name(server *embedpg.Server) {
	p.t.Helper()
	lines := []string{
		"[databases]", fmt.Sprintf("* = host=127.0.0.1 port=%d user=postgres", port(p.t, server)),
		"[pgbouncer]", "listen_addr =", "listen_port = 6432", "unix_socket_dir = " + p.dir,
		"auth_type = any", "admin_users = postgres", "pool_mode = transaction", "server_login_retry = 1",
	}
	require.NoError(p.t, os.WriteFile(p.settings(), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

// order gives the pooler's own commands.
func (p *pooler) order(commands ...string) {
	p.t.Helper()
	for _, one := range commands {
		require.NoError(p.t, p.do(p.t.Context(), one), one)
	}
}

func (p *pooler) do(ctx context.Context, command string) error {
	conn, err := pgx.Connect(ctx, p.address("pgbouncer"))
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	_, err = conn.PgConn().Exec(ctx, command).ReadAll()
	return err
}
