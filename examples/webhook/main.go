// Command webhook receives payment events that their sender repeats, and bills each payment once.
package main

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/examples/internal/shop"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := run(ctx, stop); err != nil {
		log.Fatalln("webhook:", err)
	}
}

func run(ctx context.Context, stop func()) error {
	stripe := newStripe()
	books, err := shop.Open(ctx, "webhook", "ONCEBOX_POSTGRES_DSN", noOrders)
	if err != nil {
		return err
	}
	defer books.Close()
	st, err := postgres.New(books.Pool, postgres.Config{Schema: books.Schema})
	if err != nil {
		return err
	}
	endpoint := func() (http.Handler, error) {
		return webhook.New(st, webhook.Config{
			Name: "stripe", Topic: "payments", Sender: webhook.Stripe(secret),
			OrderingKey: func(webhook.Event) string { return "stripe" }, // in order of arrival
		})
	}

	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.Metadata(webhook.HeaderID), OnEvent: stripe.billed,
	})
	if err != nil {
		return err
	}
	logger := watermill.NewSlogLogger(nil)
	// Use a real broker in production.
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true, BlockPublishUntilSubscriberAck: true}, logger)
	router := message.NewDefaultRouter(logger)
	router.AddConsumerHandler("billing", "payments", channel, bill).AddMiddleware(billing.Middleware)

	to, err := sink.New(channel, sink.Config{})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{})
	if err != nil {
		return err
	}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return router.Run(ctx) })
	g.Go(func() error { return relay.Run(ctx) })
	g.Go(func() error { defer stop(); <-router.Running(); return stripe.send(ctx, endpoint) })
	return errors.Join(g.Wait(), stripe.report(books.Pool))
}

// bill writes the invoice in the claim's transaction.
func bill(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), `INSERT INTO invoice (order_id) VALUES ($1)`, msg.Metadata.Get(webhook.HeaderID))
	return err
}
