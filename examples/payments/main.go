// Command payments pays orders through stripe-go, against a local fake of Stripe. Its worker is killed between a charge
// and its record, and the fake charges and then reports a failure or does not answer. No order is paid twice, and
// unknown outcomes go to an operator. pay.go is the part to copy; the other files are the simulation.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/examples/internal/shop"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is the timeout of the whole run.
const patience = 10 * time.Minute

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if len(os.Args) == 3 { // play starts this program again as the worker
		err = work(ctx, os.Args[1], os.Args[2])
	} else {
		err = play(ctx)
	}
	stop()
	if err != nil {
		log.Fatalln("payments:", err)
	}
}

// play has orders paid by a worker that is killed at bad moments, and checks the results.
func play(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errors.New("it takes too long"))
	defer cancel()
	tables, err := shop.Open(ctx, "payments", "ONCEBOX_POSTGRES_DSN", func(ctx context.Context, tables *shop.Books) error {
		_, err := tables.Pool.Exec(ctx, `CREATE TABLE awaited_payment (order_id text NOT NULL, payment_id text PRIMARY KEY)`)
		return err
	})
	if err != nil {
		return err
	}
	defer tables.Close()
	st, err := postgres.New(tables.Pool, postgres.Config{Schema: tables.Schema})
	if err != nil {
		return err
	}
	victim := worker{make(chan chan struct{})}
	fake, err := startFake(ctx, victim)
	if err != nil {
		return err
	}
	defer fake.Close()

	g, working := errgroup.WithContext(ctx)
	working, stop := context.WithCancel(working)
	g.Go(func() error { return victim.run(working, tables.Schema, fake.URL) })
	g.Go(func() error { defer stop(); return sendAll(working, tables.Pool, st, fake) })
	if err := g.Wait(); err != nil {
		return err
	}
	sum, err := doBooks(ctx, tables.Pool, fake)
	if err != nil {
		return err
	}
	parked, resolved, err := countParked(ctx, st)
	if err != nil {
		return err
	}
	return report(os.Stdout, sum, parked, resolved)
}

func orders() []PaymentDue {
	all := make([]PaymentDue, 14)
	for i := range all {
		all[i] = PaymentDue{OrderID: fmt.Sprint("order-", i+1), Cents: 12_00, Currency: "eur", Customer: "cus_1", PaymentMethod: "pm_card_visa"}
	}
	return all
}

// sendAll sends the orders, and has an operator look at what is parked, until nothing is.
func sendAll(ctx context.Context, pool *pgxpool.Pool, st *postgres.Store, fake *fakeprovider.Server) error {
	await := func() error { return shop.AwaitAcks(ctx, pool, "payments", "payments_due", 0) }
	if err := await(); err != nil { // until the service has created its topic
		return err
	}
	if err := send(ctx, pool, orders()...); err != nil {
		return err
	}
	for {
		if err := await(); err != nil {
			return err
		}
		if parked, err := review(ctx, pool, st, fake); parked == 0 || err != nil {
			return err
		}
	}
}

// send publishes orders, each twice, like a producer that retries.
func send(ctx context.Context, pool *pgxpool.Pool, orders ...PaymentDue) error {
	for _, due := range orders {
		payload, err := json.Marshal(due)
		if err == nil {
			_, err = pool.Exec(ctx, `INSERT INTO watermill_payments_due (payload) VALUES ($1), ($1)`, payload)
		}
		if err != nil {
			return fmt.Errorf("send %s: %w", due.OrderID, err)
		}
	}
	return nil
}
