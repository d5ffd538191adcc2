package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/env/natsd"
)

const (
	dsnVariable  = "ONCEBOX_POSTGRES_DSN"
	commandLine  = "github.com/oncebox/oncebox/cmd/oncebox"
	startTimeout = 5 * time.Minute
)

// shop is a small system that runs, and whoever looks after it.
type shop struct {
	dir, dsn  string // dsn is of the shop's own database
	database  string
	pool      *pgxpool.Pool
	store     *postgres.Store
	broker    *natsd.Server
	conn      *nats.Conn
	js        jetstream.JetStream
	alerts    *alerts
	port      int // of the worker's metrics
	processes map[string]*daemon.Process
	started   map[string]time.Time // by the store's clock
	sold      int
}

func openShop(ctx context.Context) (s *shop, err error) {
	if os.Getenv(dsnVariable) == "" {
		return nil, errors.New(dsnVariable + " is not set; run `make session`, which starts the servers")
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	s = &shop{processes: make(map[string]*daemon.Process), started: make(map[string]time.Time)}
	for _, open := range []func(context.Context) error{s.openFolder, s.openDatabase, s.openBroker, s.openAlerts} {
		if err := open(ctx); err != nil {
			s.close()
			return nil, fmt.Errorf("open shop: %w", err)
		}
	}
	return s, nil
}

// openFolder makes a folder with the command line tool.
func (s *shop) openFolder(ctx context.Context) (err error) {
	if s.dir, err = os.MkdirTemp("", "oncebox-session-"); err != nil {
		return err
	}
	return child.Build(ctx, "-o", s.dir, commandLine)
}

func (s *shop) openDatabase(ctx context.Context) (err error) {
	s.database = "session_" + strconv.FormatInt(time.Now().UnixNano(), 36)
	if err := onServer(ctx, `CREATE DATABASE `+s.database); err != nil {
		return err
	}
	if s.dsn, err = inDatabase(os.Getenv(dsnVariable), s.database); err != nil {
		return err
	}
	if s.pool, err = pgxpool.New(ctx, s.dsn); err != nil {
		return err
	}
	err = s.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return migrations.Up(ctx, conn.Conn(), migrations.Options{}) })
	if err != nil {
		return err
	}
	if _, err := s.pool.Exec(ctx, `CREATE TABLE invoice (order_id text PRIMARY KEY)`); err != nil {
		return err
	}
	s.store, err = postgres.New(s.pool, postgres.Config{})
	return err
}

func (s *shop) openBroker(ctx context.Context) (err error) {
	if s.broker, err = natsd.Start(natsd.Config{StoreDir: filepath.Join(s.dir, "nats")}); err != nil {
		return err
	}
	if s.conn, err = nats.Connect(s.broker.URL()); err != nil {
		return err
	}
	if s.js, err = jetstream.New(s.conn); err != nil {
		return err
	}
	return errors.Join(s.setStream(ctx, orders, -1), s.setStream(ctx, invoices, -1), s.setStream(ctx, refunds, 100))
}

// setStream makes or changes a stream that takes messages of so many bytes; -1 is no limit.
func (s *shop) setStream(ctx context.Context, name string, largest int32) error {
	_, err := s.js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name}, MaxMsgSize: largest})
	return err
}

func (s *shop) openAlerts(ctx context.Context) (err error) {
	if s.port, err = daemon.FreePort(ctx); err != nil {
		return err
	}
	s.alerts, err = watchAlerts(ctx, s.dir, s.port)
	return err
}

func (s *shop) close() {
	for _, one := range s.processes {
		one.Kill()
	}
	if s.alerts != nil {
		s.alerts.server.Kill()
	}
	if s.conn != nil {
		s.conn.Close()
	}
	if s.broker != nil {
		s.broker.Stop()
	}
	if s.pool != nil {
		s.pool.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	if err := onServer(ctx, `DROP DATABASE IF EXISTS `+s.database+` WITH (FORCE)`); err != nil && s.database != "" {
		fmt.Fprintln(os.Stderr, "session: drop database:", err)
	}
	_ = os.RemoveAll(s.dir) // it is in the folder for temporary files
}

func onServer(ctx context.Context, sql string) error {
	conn, err := pgx.Connect(ctx, os.Getenv(dsnVariable))
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	return err
}

// inDatabase is the address of another database on the same server.
func inDatabase(dsn, database string) (string, error) {
	if !strings.Contains(dsn, "://") {
		return dsn + " dbname=" + database, nil // the last one counts
	}
	parsed, err := url.Parse(dsn)
	if err != nil {
		return "", errors.New(dsnVariable + " is not a URL") // the error would show it
	}
	parsed.Path = "/" + database
	return parsed.String(), nil
}
