// Command payments pays orders at four providers and by bank transfer. Its worker is killed between a charge and its
// record, and providers charge and then report a failure or do not answer. No order is paid twice, and unknown outcomes
// go to an operator.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	run := play // the simulation, which starts this program again as the worker
	if len(os.Args) > 1 {
		run = work
	}
	err := run(ctx)
	stop()
	if err != nil {
		log.Fatalln("payments:", err)
	}
}

// work pays orders until it is killed.
func work(ctx context.Context) error {
	told, err := takeUp(ctx)
	if err != nil {
		return err
	}
	defer told.pool.Close()
	st, err := postgres.New(told.pool, postgres.Config{Schema: told.Schema})
	if err != nil {
		return err
	}
	samePayment, err := consumer.JSONFingerprint(dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		return err
	}
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "payments", Key: consumer.Metadata("order_id"), Fingerprint: samePayment},
		Recovery: consumer.SafeToRepeat(23 * time.Hour), // providers recognise a repeated call
		Lease:    lease,
	})
	if err != nil {
		return err
	}
	router := message.NewDefaultRouter(watermill.NopLogger{}) // use your logger
	for _, profile := range []provider.Profile{provider.StripeV1(), provider.Adyen(), provider.PayPalOrdersV2()} {
		transport, err := provider.NewTransport(profile, provider.TransportConfig{})
		if err != nil {
			return err
		}
		client := sdk{&http.Client{Transport: transport}, told.URLs[profile.Name]} // use the provider's SDK here
		router.AddConsumerHandler(profile.Name, profile.Name, told.queue, pay(client)).AddMiddleware(payments.Middleware)
	}
	if err := addAsked(router, st, told, samePayment); err != nil {
		return err
	}
	if err := addBank(router, st, told, samePayment); err != nil {
		return err
	}
	return router.Run(ctx)
}

// pay charges an order, and books it in the transaction that records the charge.
func pay(client sdk) message.NoPublishHandlerFunc {
	return func(msg *message.Message) error {
		ctx, order := msg.Context(), msg.Metadata.Get("order_id")
		reference, err := provider.Reference(ctx) // to find the payment by
		if err != nil {
			return err
		}
		status, err := client.charge(ctx, order, reference)
		if err != nil {
			return provider.Mark(ctx, err) // declined: permanent; in flight: later; …
		}
		if status != "succeeded" {
			return nil // not paid, or not yet: book it when the provider's webhook says that it is
		}
		return consumer.Settle(ctx, book(order))
	}
}

// book writes the invoice of a paid order.
func book(order string) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, order)
		return err
	}
}
