package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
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

	// concurrency is how many orders a worker has in flight, where the broker lets it have several.
	concurrency = 4

	// The lines that workers print.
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

// post holds a worker process's configuration and connections.
type post struct {
	assignment
	pool   *pgxpool.Pool
	broker brokers.Broker
}

// takeUp reads the process's configuration and opens its connections.
func takeUp(ctx context.Context) (p post, err error) {
	if err := json.Unmarshal([]byte(os.Getenv(workerVariable)), &p.assignment); err != nil {
		return p, fmt.Errorf("read assignment: %w", err)
	}
	if p.pool, err = pgxpool.New(ctx, p.At.Postgres); err != nil {
		return p, fmt.Errorf("open pool: %w", err)
	}
	p.broker, err = openBroker(ctx, p.Settings.Broker, p.At)
	return p, err
}

func (p post) close() {
	p.broker.Close()
	p.pool.Close()
}

// work consumes orders until the process ends, which is mostly by SIGKILL.
func work(ctx context.Context) error {
	told, err := takeUp(ctx)
	if err != nil {
		return err
	}
	defer told.close()
	tries, err := pgxpool.New(ctx, told.At.Postgres)
	if err != nil {
		return fmt.Errorf("open pool: %w", err)
	}
	defer tries.Close()
	column, err := protect(told.Column, told.pool, biller{told.Settings, told.Schema, tries}, directPublisher{told.broker})
	if err != nil {
		return err
	}
	sub, err := told.broker.Subscriber(told.Orders, brokers.Reading{
		Member: told.Process, Concurrency: concurrency, Back: redeliverAfter, NackDelay: 50 * time.Millisecond,
	})
	if err != nil {
		return fmt.Errorf("subscribe: %w", err)
	}
	defer sub.Close()
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: redeliverAfter}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	say := func(what string) { fmt.Println(what) }
	router.AddHandler("billing", told.Orders, sub, told.Events, column.publisher, markRun(column.handle)).
		AddMiddleware(tally(say), column.around)
	return router.Run(ctx)
}
