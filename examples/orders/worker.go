package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/test/brokers"
)

const (
	workerArgument = "worker"
	relayArgument  = "relay"
	workerVariable = "ONCEBOX_DEMO_WORKER"

	// redeliverAfter is far too short for a real system: a killed worker's orders come back
	// soon, and slow handlers are overtaken by their own redelivery.
	redeliverAfter = time.Second

	// nackDelay is how long an order that has failed waits.
	nackDelay = 50 * time.Millisecond

	// concurrency is how many orders a worker has in flight, where the broker lets it have several.
	concurrency = 4

	// The lines that workers print, immediately, so that a kill loses no count.
	saidDelivered = "delivered"
	saidBlocked   = "blocked"
)

// assignment is the configuration of a worker process.
type assignment struct {
	Process  string // names the process and its replacements
	Column   string
	Schema   string
	Orders   string // the topic that they come from
	Events   string // the topic of the events
	At       brokers.Addresses
	Settings settings
}

// work is a process of a column. It runs until it is ended, which is mostly by SIGKILL.
func work(ctx context.Context, role string) error {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the failures are planned, and the table counts them
	var told assignment
	if err := json.Unmarshal([]byte(os.Getenv(workerVariable)), &told); err != nil {
		return fmt.Errorf("read assignment: %w", err)
	}
	pool, err := pgxpool.New(ctx, told.At.Postgres)
	if err != nil {
		return fmt.Errorf("open pool: %w", err)
	}
	defer pool.Close()
	if role == relayArgument {
		return relay(ctx, told, pool)
	}
	tries, err := pgxpool.New(ctx, told.At.Postgres)
	if err != nil {
		return fmt.Errorf("open pool: %w", err)
	}
	defer tries.Close()
	b := biller{told.Settings, told.Schema, tries}
	if told.Column == columnOncebox {
		return serve(ctx, told, pool, b)
	}
	return route(ctx, told, pool, b)
}
