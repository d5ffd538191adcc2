package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

// relayVariable makes the program a relay process, and holds its job.
const relayVariable = "ONCEBOX_ORDER_RELAY"

// job is what a relay process is told.
type job struct {
	Database trouble.Login
	Broker   string
	At       brokers.Addresses
	Doomed   bool
}

// dozing is a sink whose process now and then freezes past its lease, at the worst moment: it sends its page before any timer has fired.
type dozing struct{ *kafka.Transactional }

func (d dozing) Publish(ctx context.Context, page outbox.Page) []error {
	if rand.IntN(500) == 0 {
		ctx = context.WithoutCancel(ctx)
		_ = exec.CommandContext(ctx, "sh", "-c", "kill -STOP $PPID; sleep 2.5; kill -CONT $PPID").Run() // otherwise it only goes on
	}
	return d.Transactional.Publish(ctx, page)
}

// relayMain is a relay process, and returns its exit status. It ends by SIGTERM, if it is not killed first.
func relayMain() (status int) {
	err := relay(context.Background())
	if err == nil {
		return 0
	}
	if !errors.Is(err, store.ErrUnavailable) { // which the database is now and then
		fmt.Fprintln(os.Stderr, "relay:", err)
	}
	return 1
}

func relay(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	var told job
	if err := json.Unmarshal([]byte(os.Getenv(relayVariable)), &told); err != nil {
		return err
	}
	pool, err := told.Database.Pool(ctx, 4)
	if err != nil {
		return err
	}
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		return err
	}
	broker, err := brokers.Open(ctx, told.Broker, told.At)
	if err != nil {
		return err
	}
	defer broker.Close()
	to, closeSink, err := broker.Sink(ctx)
	if err != nil {
		return err
	}
	defer closeSink()
	if fenced, is := to.(*kafka.Transactional); is && told.Doomed {
		to = dozing{fenced}
	}
	one, err := outbox.NewRelay(st, to, outbox.RelayConfig{
		LeaseFor: time.Second, PageMessages: 50, PollMax: 50 * time.Millisecond,
		OnEvent: func(_ context.Context, e outbox.Event) {
			if e.Kind == outbox.EventParked { // failures are what troubles are for
				fmt.Fprintf(os.Stderr, "relay: %s bucket %d: %v\n", e.Kind, e.Bucket, e.Err)
			}
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	return one.Run(ctx)
}
