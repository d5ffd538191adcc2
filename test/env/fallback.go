package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	embeddedpostgres "github.com/fergusstrange/embedded-postgres"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

// docker runs Postgres in a container.
var docker = embedpg.Fallback{Name: "Docker", Find: func(ctx context.Context) (embedpg.Found, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return embedpg.Found{}, err
	}
	dir, err := os.MkdirTemp("", "oncebox-Postgres-")
	if err != nil {
		return embedpg.Found{}, err
	}
	dsn := fmt.Sprintf("postgres://postgres:postgres@127.0.0.1:%d/postgres?sslmode=disable", port)
	remove, err := container{
		image: "postgres:17-alpine", options: []string{publish(port, 5432), "--env=POSTGRES_PASSWORD=postgres"},
		arguments: []string{"-c", "fsync=off", "-c", "max_connections=300"},
		ready: func(ctx context.Context) error {
			conn, err := pgx.Connect(ctx, dsn)
			if err != nil {
				return err
			}
			return conn.Close(ctx)
		},
	}.run(ctx, dir)
	if err != nil {
		_ = os.RemoveAll(dir)
		return embedpg.Found{}, err
	}
	return embedpg.Found{DSN: dsn, Stop: func() {
		remove()
		_ = os.RemoveAll(dir)
	}}, nil
}}

// download fetches server binaries, once for each user of the machine. Only the fetching
// and unpacking of the library is used: it can't start a server for root.
var download = embedpg.Fallback{Name: "download", Find: func(context.Context) (embedpg.Found, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	if os.Geteuid() == 0 {
		cache = "/var/cache" // the server runs as another user, who can't enter root's home
	}
	home := filepath.Join(cache, "oncebox", "postgres-"+string(embeddedpostgres.V17))
	binaries := filepath.Join(home, "bin")
	if _, err := os.Stat(filepath.Join(binaries, "postgres")); err == nil {
		return embedpg.Found{Binaries: binaries}, nil
	}
	fmt.Fprintln(os.Stderr, "env: fetching Postgres, about 30 MB …")
	server := embeddedpostgres.NewDatabase(embeddedpostgres.DefaultConfig().
		Version(embeddedpostgres.V17).BinariesPath(home).CachePath(home).
		RuntimePath(filepath.Join(home, "try")).Logger(nil))
	started := server.Start()
	if started == nil {
		_ = server.Stop()
	}
	if _, err := os.Stat(filepath.Join(binaries, "postgres")); err != nil {
		return embedpg.Found{}, errors.Join(errors.New("no binaries were unpacked"), started)
	}
	return embedpg.Found{Binaries: binaries}, nil
}}
