package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

func (s *servers) postgres(ctx context.Context) error {
	began := time.Now()
	config := embedpg.Config{Durable: s.durable, Fallbacks: []embedpg.Fallback{download, docker}}
	if s.durable { // as package store/postgres advises for batches of 1000
		config.Settings = map[string]string{"max_locks_per_transaction": "1024"}
	}
	if s.newest {
		found, err := download.Find(ctx)
		if err = cmp.Or(err, os.Setenv(embedpg.BinVariable, found.Binaries)); err != nil {
			return err
		}
	}
	server, err := embedpg.Start(ctx, config)
	if err != nil {
		return err
	}
	variables := []string{embedpg.DSNVariable + "=" + server.DSN}
	if bin := server.Binaries(); bin != "" { // for tests that start a server of their own
		variables = append(variables, embedpg.BinVariable+"="+bin)
	}
	s.add(started{server.Stop, variables})
	say("Postgres", server.Source, began)
	return nil
}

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
		arguments: []string{"-c", "fsync=off", "-c", "max_connections=600"},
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
