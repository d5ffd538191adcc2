// Package shop is the program whose library is upgraded. It uses only what both the last release and this tree have.
package shop

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// Connections is the size of a worker's pool for each database.
const Connections = 3

// Service is one process of the program.
type Service struct {
	// ID is for [Worker.Stop]. Database is the address of its database, and Provider that of the payment provider.
	ID, Database, Provider string
	// APIKey is its credential at the provider.
	APIKey string
	// Consumers has a step for each, with its name and its traits.
	Consumers script.Story
	// Verbose prints its log.
	Verbose bool
}

// Worker runs many services in one process. Its methods are for package net/rpc, and have no results.
type Worker struct {
	pools sync.Map // by address. They stay open, since new connections would cost more than a history
	stops sync.Map // by ID
}

func (w *Worker) pool(address string) (*pgxpool.Pool, error) {
	kept, _ := w.pools.LoadOrStore(address, sync.OnceValues(func() (*pgxpool.Pool, error) {
		config, err := pgxpool.ParseConfig(address)
		if err != nil {
			return nil, err
		}
		config.MaxConns = Connections
		return pgxpool.NewWithConfig(context.Background(), config)
	}))
	return kept.(func() (*pgxpool.Pool, error))()
}

// Migrate is `oncebox migrate up`.
func (w *Worker) Migrate(address string, _ *bool) error {
	pool, err := w.pool(address)
	if err != nil {
		return err
	}
	ctx := context.Background()
	return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return migrations.Up(ctx, conn.Conn(), migrations.Options{}) })
}

// Disconnect closes the connections to a database, so that it can be copied.
func (w *Worker) Disconnect(address string, _ *bool) error {
	pool, err := w.pool(address)
	if err == nil {
		pool.Reset()
	}
	return err
}

// Sweep deletes what has expired.
func (w *Worker) Sweep(address string, _ *bool) error {
	pool, err := w.pool(address)
	if err != nil {
		return err
	}
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		_, err = sweeper.Once(context.Background())
	}
	return err
}

// Start returns once the service runs, or with the error by which Run refuses it.
func (w *Worker) Start(s Service, _ *bool) error {
	pool, err := w.pool(s.Database)
	if err != nil {
		return err
	}
	stream := sqlqueue.Broker{}
	stream.Subscriber.PollInterval = poll
	config := oncebox.Config{Broker: stream, NoSignals: true, NoRelay: true, NoSweeper: true, NoMetrics: true, LookEvery: -1, Logger: slog.New(slog.DiscardHandler)}
	config.Sagas.PollMax, config.Sagas.Concurrency, config.Sagas.LookAgain = poll, 2, Pause
	if s.Verbose {
		config.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("service", s.ID)
	}
	service := oncebox.New(oncebox.Pool(pool, postgres.Config{}), config)
	if err := s.build(service); err != nil {
		return err
	}
	started, ended := make(chan struct{}), make(chan error, 1)
	service.Go(func(ctx context.Context) error { close(started); <-ctx.Done(); return nil })
	ctx, cancel := context.WithCancel(context.Background())
	go func() { ended <- service.Run(ctx) }()
	defer time.AfterFunc(Patience, cancel).Stop()
	select {
	case err := <-ended:
		cancel()
		return cmp.Or(err, errors.New("the service has not started"))
	case <-started:
		w.stops.Store(s.ID, func() error { cancel(); return <-ended })
		return nil
	}
}

// Stop returns what Run returns.
func (w *Worker) Stop(id string, _ *bool) error {
	stop, runs := w.stops.LoadAndDelete(id)
	if !runs {
		return errors.New("no such service runs")
	}
	return stop.(func() error)()
}
