package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stripe/stripe-go/v85"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/store/postgres"
)

// These are short, so that you need not wait. The defaults suit a real system.
const (
	lease     = 2 * time.Second // how long an order waits after its worker has died
	nackDelay = 50 * time.Millisecond
	attempts  = 3
)

// work runs the service on the simulation's tables and its fake of Stripe, until the process is killed.
func work(ctx context.Context, schema, stripeURL string) error {
	config, err := pgxpool.ParseConfig(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return errors.New("ONCEBOX_POSTGRES_DSN can't be parsed") // the error may show a password
	}
	config.ConnConfig.RuntimeParams["search_path"], config.MaxConns = schema, 8
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()

	queue := sqlqueue.Broker{Create: true}
	queue.Subscriber.Lease = lease
	quiet := slog.New(slog.DiscardHandler) // the simulation says what happens
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: schema}), oncebox.Config{Broker: queue, Logger: quiet})
	s.Configure(func(c *oncebox.Settings) {
		c.Lease, c.NackDelay, c.MaxAttempts = lease, nackDelay, attempts
		c.NoDefer = true // one order at a time, so that each kill hits only the order that it is meant for
	})

	client, err := newStripe("sk_test_dummy", fakeAt(stripeURL))
	if err != nil {
		return err
	}
	addPayments(s, client)
	return s.Run(ctx)
}

// fakeAt makes stripe-go call a fake, and log nothing.
func fakeAt(url string) *stripe.BackendConfig {
	return &stripe.BackendConfig{URL: &url, LeveledLogger: &stripe.LeveledLogger{Level: stripe.LevelNull}}
}

// worker is the paying process, and its replacements after a kill.
type worker struct {
	kills chan chan struct{} // each is closed when the process is dead
}

// run keeps a process running until ctx ends.
func (w worker) run(ctx context.Context, schema, stripeURL string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for {
		process := exec.Command(self, schema, stripeURL)
		process.Stderr = os.Stderr
		if err := process.Start(); err != nil {
			return fmt.Errorf("start worker: %w", err)
		}
		ended := make(chan error, 1)
		go func() { ended <- process.Wait() }()
		select {
		case <-ended:
			return fmt.Errorf("worker ended by itself: %s", process.ProcessState)
		case dead := <-w.kills:
			_ = process.Process.Kill()
			<-ended
			close(dead)
		case <-ctx.Done():
			_ = process.Process.Kill()
			<-ended
			return nil
		}
	}
}

// kill ends the process as a power cut would: nothing deferred runs in it.
func (w worker) kill(ctx context.Context) {
	dead := make(chan struct{})
	select {
	case w.kills <- dead:
		<-dead
	case <-ctx.Done():
	}
}
