package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/oncebox/oncebox/test/kit/brokers"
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
	Database string // the name of the schema or database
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
	db, err := openDatabase(ctx, told.At, told.Settings, told.Database, 0)
	if err != nil {
		return err
	}
	defer db.close()
	if role == relayArgument {
		return db.relay(ctx, told)
	}
	b := biller{told.Settings, db}
	if told.Column == columnOncebox {
		return db.serve(ctx, told, b)
	}
	return route(ctx, told, b)
}
