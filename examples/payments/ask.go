package main

import (
	"context"
	"net/http"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// addAsked adds the consumer for Checkout.com. That provider forgets the key of a charge that ended in an error, so an
// unknown outcome is looked up instead of retried.
func addAsked(router *message.Router, st *postgres.Store, told post, samePayment consumer.FingerprintFunc) error {
	checkout := provider.CheckoutCom()
	transport, err := provider.NewTransport(checkout, provider.TransportConfig{})
	if err != nil {
		return err
	}
	client := sdk{&http.Client{Transport: transport}, told.URLs[checkout.Name]}
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "asked-payments", Key: consumer.Metadata("order_id"), Fingerprint: samePayment},
		Recovery: consumer.Reconcile(ask(client)),
		Lease:    lease,
	})
	if err != nil {
		return err
	}
	router.AddConsumerHandler(checkout.Name, checkout.Name, told.queue, pay(client)).AddMiddleware(payments.Middleware)
	return nil
}

// ask looks for an order's payment at the provider, and books it if it is there.
func ask(client sdk) consumer.ReconcilerFunc {
	return func(ctx context.Context, pending consumer.Pending) (consumer.Finding, error) {
		reference, err := provider.Reference(ctx)
		if err != nil {
			return consumer.Finding{}, err
		}
		id, err := client.find(ctx, reference)
		switch {
		case err != nil:
			return consumer.Finding{}, err // the lookup is retried later
		case id == "":
			return consumer.NothingHappened("the provider has no payment with this reference"), nil
		}
		return consumer.TookEffect(store.Answer{}, "the provider has "+id), consumer.Settle(ctx, book(pending.Key.ID))
	}
}
