package shop

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
)

// Orders is how many orders there are. Each is to be published twice.
const Orders = 10

// closeTimeout bounds what is done after the example's context has ended.
const closeTimeout = 10 * time.Second

// Books holds the resources and counters of one run.
type Books struct {
	// Pool is connected to the database with the invoice table.
	Pool *pgxpool.Pool
	// Schema holds that table, and oncebox's.
	Schema string
	// Broker is the broker's address.
	Broker string
	// Orders and Invoices are the names of topics, queues or streams, new for each run.
	Orders, Invoices string

	example string
	settled chan struct{} // closed when all orders are billed and all events published

	mu                         sync.Mutex // guards the rest
	deliveries, acked, relayed int
}

// Delivered counts deliveries; it is for consumer.Config.OnEvent.
func (b *Books) Delivered(_ context.Context, event consumer.Event) {
	b.count(func() {
		b.deliveries++
		if event.Kind == consumer.EventClaimed || event.Kind == consumer.EventDuplicate {
			b.acked++
		}
	})
}

// Relayed counts what the relay has published; it is for outbox.RelayConfig.OnEvent.
func (b *Books) Relayed(_ context.Context, event outbox.Event) {
	if event.Kind == outbox.EventPublished {
		b.count(func() { b.relayed += event.Count })
	}
}

func (b *Books) count(add func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.complete()
	add()
	if !before && b.complete() {
		close(b.settled)
	}
}

func (b *Books) complete() bool { return b.acked >= 2*Orders && b.relayed >= Orders }

// Wait blocks until each order has been delivered twice and each invoice event published.
func (b *Books) Wait(ctx context.Context) error {
	select {
	case <-b.settled:
		return nil
	case <-ctx.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		return fmt.Errorf("stopped after %d deliveries and %d events: %w", b.deliveries, b.relayed, context.Cause(ctx))
	}
}

// Report prints the result.
func (b *Books) Report() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	var invoices int
	if err := b.Pool.QueryRow(ctx, `SELECT count(*) FROM invoice`).Scan(&invoices); err != nil {
		return fmt.Errorf("count invoices: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := fmt.Printf("RESULT broker=%s deliveries=%d invoices=%d events=%d\n", b.example, b.deliveries, invoices, b.relayed)
	return err
}
