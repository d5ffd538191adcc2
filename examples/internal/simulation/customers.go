package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/saga"
)

const (
	// items is how many things the shop sells.
	items = 10
	// orderEvery is the time between two orders.
	orderEvery = 40 * time.Millisecond
	// atlantis is where no courier goes. The shop finds that out when the card is charged.
	atlantis = "Atlantis"
)

// fate holds the failures simulated for an order.
type fate struct {
	clicks  int // how often the customer sends it
	charges []fakeprovider.Fault
	refunds []fakeprovider.Fault
}

// makeOrder returns the same order for the same seed and number, and its fate.
func makeOrder(seed uint64, number int) (order, fate) {
	random := rand.New(rand.NewPCG(seed, uint64(number)))
	happens := func(share float64) bool { return random.Float64() < share }
	o := order{
		ID: fmt.Sprint("order-", number), Item: fmt.Sprint("item-", random.IntN(items)), Pieces: 1 + random.IntN(3),
		Cents: 100 + random.IntN(100_00), City: "Berlin",
	}
	f := fate{clicks: 1}
	if happens(0.2) {
		f.clicks = 2
	}
	if happens(0.05) {
		o.Late = answerWithin + time.Second
	}
	if happens(0.2) {
		f.charges = append(f.charges, fakeprovider.LoseAnswer)
	} else if happens(0.1) {
		f.charges = append(f.charges, fakeprovider.Decline)
	}
	if happens(0.2) {
		o.City = atlantis
		f.refunds = append(f.refunds, fakeprovider.LoseAnswer)
		if happens(0.1) {
			f.refunds[0] = fakeprovider.Decline
		}
	}
	return o, f
}

// keyOf identifies the intent: a repeated order joins the existing saga.
func keyOf(o order) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: o.ID} }

func refundOf(id string) string { return "refund of " + id }

// sell has the customers send their orders, some of them twice.
func (w *world) sell(ctx context.Context, checkout *saga.Saga[order]) error {
	tick := time.NewTicker(orderEvery)
	defer tick.Stop()
	for number := range w.orders {
		o, f := makeOrder(w.seed, number)
		w.bank.Plan(o.ID, f.charges...)
		w.bank.Plan(refundOf(o.ID), f.refunds...)
		for range f.clicks {
			if _, err := checkout.Start(ctx, keyOf(o), o); err != nil {
				return err
			}
		}
		w.ordered.Add(1)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
