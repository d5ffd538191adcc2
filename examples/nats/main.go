// Command nats bills each order from a JetStream stream once, although it is delivered twice, and publishes each
// invoice event exactly once to another stream. It needs ONCEBOX_POSTGRES_DSN and ONCEBOX_NATS_URL.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store/postgres"
)

// The streams, each with a subject of its name. Each run has new ones.
var (
	number   = fmt.Sprint(time.Now().UnixNano())
	orders   = "orders-" + number
	invoices = "invoices-" + number
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := run(ctx, stop); err != nil {
		log.Fatalln("nats:", err)
	}
}

func run(ctx context.Context, stop func()) error {
	pool, err := pgxpool.New(ctx, os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return err
	}
	defer pool.Close()
	if err := prepare(ctx, pool); err != nil {
		return err
	}
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"),
		natsgo.ReconnectBufSize(-1),                             // a buffered event could be sent twice
		natsgo.PingInterval(5*time.Second),                      // notice a dead server within 15 s
		natsgo.MaxReconnects(-1), natsgo.IgnoreAuthErrorAbort()) // keep reconnecting through any outage
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	if err := produce(ctx, js); err != nil {
		return err
	}

	// The example stops when all orders are handled; a real service runs until shutdown.
	var deliveries, events atomic.Int64
	enough := func() {
		if deliveries.Load() >= 20 && events.Load() >= 10 {
			stop()
		}
	}

	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		return err
	}
	sameOrder, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		return err
	}
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.Metadata("order_id"), Fingerprint: sameOrder,
		OnEvent: func(context.Context, consumer.Event) { deliveries.Add(1); enough() },
	})
	if err != nil {
		return err
	}
	sub, err := nats.NewSubscriber(nats.Config{Conn: conn, Stream: orders, Durable: "billing", Batch: 100})
	if err != nil {
		return err
	}
	router := message.NewDefaultRouter(watermill.NewSlogLogger(nil))
	router.AddHandler("billing", orders, sub, invoices, outbox.NewPublisher(st), bill).AddMiddleware(billing.Middleware)

	to, err := sink.New(js, sink.Config{})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{OnEvent: func(_ context.Context, event outbox.Event) {
		if event.Kind == outbox.EventPublished {
			events.Add(int64(event.Count))
			enough()
		}
	}})
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{})
	if err != nil {
		return err
	}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return relay.RunAround(ctx, router.Run) }) // publishes what bill returns, and stops last
	g.Go(func() error { return sweeper.Run(ctx) })                 // removes keys that are past their retention
	if err := g.Wait(); err != nil {
		return err
	}
	var billed int
	err = pool.QueryRow(context.Background(), `SELECT count(*) FROM example_invoice`).Scan(&billed)
	fmt.Printf("RESULT broker=nats deliveries=%d invoices=%d events=%d\n", deliveries.Load(), billed, events.Load())
	return err
}

// prepare creates oncebox's tables in their own schema, and the invoice table.
func prepare(ctx context.Context, pool *pgxpool.Pool) error {
	err := pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{})
	})
	if err != nil {
		return err
	}
	_, err = pool.Exec(ctx, `DROP TABLE IF EXISTS example_invoice; CREATE TABLE example_invoice (order_id text NOT NULL)`)
	return err
}

// bill writes the invoice in the transaction that stores the order's key, and returns the event that announces it.
func bill(msg *message.Message) ([]*message.Message, error) {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return nil, err
	}
	order := msg.Metadata.Get("order_id")
	if _, err := tx.Exec(msg.Context(), `INSERT INTO example_invoice VALUES ($1)`, order); err != nil {
		return nil, err
	}
	event := message.NewMessage("", msg.Payload)  // the outbox derives an ID that is the same on each run
	event.Metadata.Set(outbox.MetadataKey, order) // events of one key stay in order
	return []*message.Message{event}, nil
}

// produce creates the streams and sends ten orders, each twice, like a producer that retries.
func produce(ctx context.Context, js jetstream.JetStream) error {
	for _, stream := range []string{orders, invoices} {
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{stream}}); err != nil {
			return fmt.Errorf("make stream: %w", err)
		}
	}
	for range 10 {
		id := watermill.NewUUID()
		for range 2 {
			order := &natsgo.Msg{Subject: orders, Header: natsgo.Header{"order_id": {id}}, Data: []byte(`{"cents": 1250}`)}
			if _, err := js.PublishMsg(ctx, order); err != nil {
				return fmt.Errorf("send order: %w", err)
			}
		}
	}
	return nil
}
