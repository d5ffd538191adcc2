// Command webhook receives payment events that their sender repeats, and bills each payment once. service.go is the
// part to copy; the other files play Stripe, and check the results.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/examples/internal/shop"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is the timeout of the whole run.
const patience = 5 * time.Minute

func main() {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		log.Fatalln("webhook:", err)
	}
}

// run starts the service twice, so that some duplicates arrive after a restart.
func run(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errors.New("it takes too long"))
	defer cancel()
	books, err := shop.Open(ctx, "webhook", "ONCEBOX_POSTGRES_DSN", noOrders)
	if err != nil {
		return err
	}
	defer books.Close()
	db := oncebox.Pool(books.Pool, postgres.Config{Schema: books.Schema})
	var sender stripe
	for _, payments := range [][]int{{1, 1, 2, 3, 3, 3, 4, 5, 5, 6, 7, 7, 8, 9}, {1, 5, 9, 10}} {
		address, err := freeAddress()
		if err != nil {
			return err
		}
		g, running := errgroup.WithContext(ctx)
		serving, stop := context.WithCancel(running)
		g.Go(func() error { return receive(serving, db, address, secret) })
		g.Go(func() error {
			defer stop()
			if err := sender.send(running, address, payments); err != nil {
				return err
			}
			return shop.AwaitAcks(running, books.Pool, "billing", "payments", sender.events)
		})
		if err := g.Wait(); err != nil {
			return err
		}
	}
	return report(ctx, books.Pool, sender)
}

// noOrders prepares nothing: payments come once there is an endpoint.
func noOrders(context.Context, *shop.Books) error { return nil }

func freeAddress() (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return listener.Addr().String(), listener.Close()
}

// report prints the books, and the result.
func report(ctx context.Context, pool *pgxpool.Pool, s stripe) error {
	var invoices, billed, twice int
	err := pool.QueryRow(ctx, `
SELECT count(*), count(DISTINCT order_id), (SELECT count(*) - count(DISTINCT payload) FROM watermill_payments)
FROM invoice`).Scan(&invoices, &billed, &twice)
	if err != nil {
		return fmt.Errorf("count invoices: %w", err)
	}
	fmt.Printf("%d events came %d times; %d invoices, for %d of them\n", s.events, s.delivered, invoices, billed)
	_, err = fmt.Printf("RESULT events=%d delivered=%d stored_twice=%d lost=%d refused=%d\n", s.events, s.delivered, twice, s.events-billed, s.refused)
	return err
}
