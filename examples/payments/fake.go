package main

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/stripe/stripe-go/v85"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// mishap is what happens to the payment of an order.
type mishap struct {
	said   string // once it is charged
	kills  bool   // the worker, between the charge and its answer
	faults []fakeprovider.Fault
}

var killed = mishap{said: "the worker killed before it hears of it", kills: true}

var mishaps = map[string]mishap{
	"order-1": killed, "order-5": killed, "order-9": killed, "order-13": killed,
	"order-3": {
		said:   "Stripe hangs up; the request is sent again, and that one is refused",
		faults: []fakeprovider.Fault{fakeprovider.HangUp, fakeprovider.Unauthorized},
	},
	"order-6":  {said: "the answer is lost", faults: []fakeprovider.Fault{fakeprovider.LoseAnswer}},
	"order-8":  {said: "Stripe answers 500, as it would to every retry", faults: []fakeprovider.Fault{fakeprovider.ChargeAndBreak}},
	"order-12": {said: "a gateway answers 502", faults: []fakeprovider.Fault{fakeprovider.BadGateway}},
	// No request reaches Stripe, on any attempt. To the worker that looks like a lost answer.
	"order-14": {faults: slices.Repeat([]fakeprovider.Fault{fakeprovider.LoseRequest}, attempts*int(1+stripe.DefaultMaxNetworkRetries))},
}

// startFake starts a local server that treats idempotency keys as Stripe does.
func startFake(ctx context.Context, victim worker) (*fakeprovider.Server, error) {
	var charged sync.Map // a second charge of an order is counted, and kills no worker
	fake, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{Status: "succeeded", OnCharge: func(charge fakeprovider.Charge) {
		its := mishaps[charge.Intent]
		if _, before := charged.LoadOrStore(charge.Intent, true); its.kills && !before {
			victim.kill(ctx)
		}
		if its.said != "" {
			fmt.Printf("%s is charged, and %s\n", charge.Intent, its.said)
		}
	}})
	if err != nil {
		return nil, err
	}
	for order, its := range mishaps {
		fake.Plan(order, its.faults...)
	}
	return fake, nil
}
