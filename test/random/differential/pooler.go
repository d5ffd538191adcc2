package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/test/env/programs"
	"github.com/oncebox/oncebox/test/random/rig"
)

// pooler is a PgBouncer.
type pooler struct {
	dir     string
	port    int
	console *pgxpool.Config
	process *daemon.Process
}

// startPooler starts one with size server connections for each database.
func startPooler(ctx context.Context, to *pgx.ConnConfig, mode string, size int) (_ *pooler, err error) {
	path, err := programs.PgBouncer.Find()
	if err != nil {
		return nil, fmt.Errorf("PgBouncer: %w", err)
	}
	account, err := embedpg.Account()
	if err != nil {
		return nil, err
	}
	p := &pooler{}
	if p.port, err = daemon.FreePort(ctx); err != nil {
		return nil, err
	}
	if p.console, err = pgxpool.ParseConfig(fmt.Sprintf("postgres://admin@127.0.0.1:%d/pgbouncer?sslmode=disable", p.port)); err != nil {
		return nil, err
	}
	if p.dir, err = os.MkdirTemp("", "oncebox-pooler-*"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = os.RemoveAll(p.dir)
		}
	}()
	if account != nil {
		if err := os.Chown(p.dir, int(account.Uid), int(account.Gid)); err != nil {
			return nil, err
		}
	}
	target := fmt.Sprintf("* = host=%s port=%d user=%s", to.Host, to.Port, to.User)
	if to.Password != "" {
		target += " password='" + strings.ReplaceAll(to.Password, "'", "''") + "'"
	}
	settings := filepath.Join(p.dir, "pgbouncer.ini") // only its owner may enter the folder
	lines := []string{
		"[databases]", target,
		"[pgbouncer]", "listen_addr = 127.0.0.1", fmt.Sprint("listen_port = ", p.port), "unix_socket_dir =", "auth_type = any",
		"admin_users = admin", "pool_mode = " + mode, fmt.Sprint("default_pool_size = ", size), "max_client_conn = 1000", "server_login_retry = 1",
		"log_connections = 0", "log_disconnections = 0", "",
	}
	if err := os.WriteFile(settings, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		return nil, err
	}
	p.process, err = daemon.Start(ctx, daemon.Config{
		Path: path, Args: []string{settings}, Dir: p.dir, Account: account,
		Ready: func(ctx context.Context) error { return p.order(ctx, "SHOW VERSION") },
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// route points config at the pooler.
func (p *pooler) route(config *pgxpool.Config) {
	conn := config.ConnConfig
	conn.Host, conn.Port, conn.TLSConfig, conn.Fallbacks = "127.0.0.1", uint16(p.port), nil, nil
}

func (p *pooler) order(ctx context.Context, command string) error {
	return rig.ExecOnce(ctx, p.console, command)
}

func (p *pooler) stop() {
	if p == nil {
		return
	}
	p.process.Kill()
	_ = os.RemoveAll(p.dir)
}
