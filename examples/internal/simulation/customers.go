package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
)

const (
	// items is how many things the shop sells.
	items = 10
	// orderEvery is the time between two orders, while fewer than mostUnderWay have not ended.
	orderEvery, mostUnderWay = 40 * time.Millisecond, 30
	// Atlantis is where no courier goes. The shop finds that out when the card is charged.
	Atlantis = "Atlantis"
	// AnswerWithin is how long the shop should wait for the depot.
	AnswerWithin = 5 * time.Second
)

// Order is what a customer sends.
type Order struct {
	ID, Item, City string
	Pieces, Cents  int
	// Late is how long its reservation should be delayed, so that some are overtaken by their release.
	Late time.Duration
}

// fate holds the failures simulated for an order.
type fate struct {
	clicks   int // how often the customer sends it
	charges  []fakeprovider.Fault
	refunds  []fakeprovider.Fault
	webhooks int // how often the provider confirms the charge
}

// makeOrder returns the same order for the same seed and number, and its fate.
func makeOrder(seed uint64, number int) (Order, fate) {
	random := rand.New(rand.NewPCG(seed, uint64(number)))
	happens := func(share float64) bool { return random.Float64() < share }
	o := Order{
		ID: fmt.Sprint("order-", number), Item: fmt.Sprint("item-", random.IntN(items)), Pieces: 1 + random.IntN(3),
		Cents: 100 + random.IntN(100_00), City: "Berlin",
	}
	f := fate{clicks: 1}
	if happens(0.2) {
		f.clicks = 2
	}
	if happens(0.05) {
		o.Late = AnswerWithin + time.Second
	}
	if happens(0.2) {
		f.charges = append(f.charges, fakeprovider.LoseAnswer)
	} else if happens(0.1) {
		f.charges = append(f.charges, fakeprovider.Decline)
	}
	if happens(0.2) {
		o.City = Atlantis
		f.refunds = append(f.refunds, fakeprovider.LoseAnswer)
		if happens(0.1) {
			f.refunds[0] = fakeprovider.Decline
		}
	}
	if f.webhooks = 1 + random.IntN(2); happens(0.05) {
		f.webhooks = 0
	}
	return o, f
}

// RefundOf names the refund of an order, for the provider's books.
func RefundOf(id string) string { return "refund of " + id }

// sell has the customers send their orders, some of them twice.
func (w *world) sell(ctx context.Context, start func(context.Context, Order) error) error {
	for number := range w.orders {
		o, f := makeOrder(w.seed, number)
		w.bank.Plan(o.ID, f.charges...)
		w.bank.Plan(RefundOf(o.ID), f.refunds...)
		w.fates.Store(o.ID, f)
		for range f.clicks {
			if err := start(ctx, o); err != nil {
				return err
			}
		}
		w.ordered.Add(1)
		if err := w.awaitRoom(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitRoom waits until the next order is due. On a slow machine all would time out if customers did not wait.
func (w *world) awaitRoom(ctx context.Context) error {
	for deadline.Sleep(ctx, orderEvery) {
		if beyond, err := w.sagas.ListSagas(ctx, "checkout", store.SagasLive, mostUnderWay, 1); err != nil || len(beyond) == 0 {
			return err
		}
	}
	return context.Cause(ctx)
}
