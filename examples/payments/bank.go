package main

import (
	"context"
	"net/http"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/postgres"
)

// transfers is the consumer that pays by bank transfer.
const transfers = "transfers"

// addBank adds the consumer for bank transfers. A bank does not recognise a duplicate, so no transfer is resent until
// an operator has checked.
func addBank(router *message.Router, st *postgres.Store, told post, samePayment consumer.FingerprintFunc) error {
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: transfers, Key: consumer.Metadata("order_id"), Fingerprint: samePayment},
		Recovery: consumer.Manual(),
		Lease:    lease,
	})
	if err != nil {
		return err
	}
	bank := provider.BankTransfer()
	client := sdk{http.DefaultClient, told.URLs[bank.Name]}
	router.AddConsumerHandler(bank.Name, bank.Name, told.queue, func(msg *message.Message) error {
		ctx, order := msg.Context(), msg.Metadata.Get("order_id")
		if err := transfer(ctx, client, order); err != nil {
			return provider.Mark(ctx, err)
		}
		return consumer.Settle(ctx, book(order))
	}).AddMiddleware(payments.Middleware)
	return nil
}

// transfer sends the money. The EndToEndId is stored first, so that an operator can find the transfer on the bank
// statement.
func transfer(ctx context.Context, client sdk, order string) error {
	attempt, err := provider.Begin(ctx, provider.BankTransfer(), provider.AttemptConfig{
		Operation:  "transfer",
		Parameters: map[string]dedup.Value{"order": dedup.String(order), "cents": dedup.Int(cents)},
	})
	if err != nil {
		return err
	}
	if err := client.transfer(ctx, order, attempt.Key()); err != nil {
		return err // the attempt stays open: its outcome is unknown
	}
	return attempt.End(ctx, provider.Completed)
}
