package main

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// till is a local fake provider, with the orders that it is paid for.
type till struct {
	provider.Profile
	orders []string
	// unlucky is the order for which the worker is killed between the charge and its answer. Optional.
	unlucky string
	// nasty is the order that gets the faults, most of which charge but appear to fail. said describes them.
	nasty, said string
	faults      []fakeprovider.Fault
	fake        *fakeprovider.Server
}

// openTills starts the providers. The last is the bank.
func openTills(ctx context.Context, victim worker) ([]till, error) {
	tills := []till{
		{
			Profile: provider.StripeV1(), orders: []string{"order-1", "order-2", "order-3"}, unlucky: "order-1",
			nasty: "order-3", said: "Stripe hangs up; net/http sends the request again, and that one is refused",
			faults: []fakeprovider.Fault{fakeprovider.HangUp, fakeprovider.Unauthorized},
		},
		{
			Profile: provider.Adyen(), orders: []string{"order-4", "order-5", "order-6"}, unlucky: "order-5",
			nasty: "order-6", said: "the answer is lost", faults: []fakeprovider.Fault{fakeprovider.LoseAnswer},
		},
		{
			Profile: provider.PayPalOrdersV2(), orders: []string{"order-7", "order-8", "order-9"}, unlucky: "order-9",
			nasty: "order-8", said: "PayPal says that it failed", faults: []fakeprovider.Fault{fakeprovider.ChargeAndBreak},
		},
		{
			Profile: provider.CheckoutCom(), orders: []string{"order-10", "order-11", "order-12"},
			nasty: "order-12", said: "Checkout.com says that it failed, and forgets the key",
			faults: []fakeprovider.Fault{fakeprovider.ChargeAndBreak},
		},
		// The bank never gets order-14 at first. To the worker that looks the same.
		{
			Profile: provider.BankTransfer(), orders: []string{"order-13", "order-14"}, unlucky: "order-13",
			nasty: "order-14", faults: []fakeprovider.Fault{fakeprovider.LoseRequest},
		},
	}
	for i := range tills {
		till, killed := &tills[i], false
		onCharge := func(charge fakeprovider.Charge) {
			if charge.Intent == till.nasty && till.said != "" {
				fmt.Printf("%s: %s is charged, and %s\n", till.Name, charge.Intent, till.said)
			}
			if charge.Intent == till.unlucky && !killed {
				killed = true
				victim.kill(ctx)
				fmt.Printf("%s: %s is charged, and the worker killed before it hears of it\n", till.Name, charge.Intent)
			}
		}
		var err error
		if till.fake, err = fakeprovider.Start(till.Profile, fakeprovider.Config{OnCharge: onCharge, Status: "succeeded"}); err != nil {
			return nil, err
		}
		till.fake.Plan(till.nasty, till.faults...)
	}
	return tills, nil
}
