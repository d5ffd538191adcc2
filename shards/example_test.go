package shards_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store/postgres"
)

// One process serves all databases that SHOP_DATABASES lists.
func ExampleNew() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	all, err := shards.New(shards.Config{Databases: shards.Environment("SHOP_DATABASES"), Run: one})
	if err != nil {
		log.Fatal(err)
	}
	if err := all.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

// one is the program for a single database.
func one(ctx context.Context, db shards.Database) error {
	pool, err := db.Pool(ctx)
	if err != nil {
		return err
	}
	defer pool.Close()
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"), natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1), natsgo.IgnoreAuthErrorAbort())
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}

	own := prometheus.NewRegistry()
	m, err := metrics.New(metrics.Config{Registerer: own})
	if err != nil {
		return err
	}
	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"database": db.Name}, prometheus.DefaultRegisterer)
	if err := labelled.Register(own); err != nil {
		return err
	}
	defer labelled.Unregister(own) // it may be started again

	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		return err
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), OnEvent: m.Consumer})
	if err != nil {
		return err
	}
	sub, err := nats.NewSubscriber(nats.Config{Conn: conn, Stream: "orders-" + db.Name, Durable: "billing"})
	if err != nil {
		return err
	}
	router := message.NewDefaultRouter(watermill.NewSlogLogger(nil))
	router.AddHandler("billing", "orders-"+db.Name, sub, "invoices-"+db.Name, outbox.NewPublisher(st), bill).AddMiddleware(billing.Middleware)

	to, err := sink.New(js, sink.Config{})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{OnEvent: m.Outbox})
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{OnEvent: m.Sweeper})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return router.Run(ctx) })
	g.Go(func() error { return relay.Run(ctx) })
	g.Go(func() error { return sweeper.Run(ctx) })
	return g.Wait()
}

// bill writes the invoice, and announces it.
func bill(msg *message.Message) ([]*message.Message, error) {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return nil, err
	}
	order := msg.Metadata.Get("order_id")
	if _, err := tx.Exec(msg.Context(), `INSERT INTO invoice (order_id) VALUES ($1)`, order); err != nil {
		return nil, err
	}
	issued := message.NewMessage("", msg.Payload) // its id is made of the intent
	issued.Metadata.Set(outbox.MetadataKey, order)
	return []*message.Message{issued}, nil
}
