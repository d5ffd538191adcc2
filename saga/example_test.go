package saga_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/memory"
)

// purchase is what the examples sell.
type purchase struct {
	ID      string `json:"id"`
	Item    string `json:"item,omitempty"`
	Payment string `json:"payment,omitempty"`
}

// world is what the examples change. It writes down what happens.
type world struct {
	happened []string
	faults   map[string]error // what a call returns once, after it has taken effect
}

func (w *world) call(what string) error {
	w.happened = append(w.happened, what)
	fault := w.faults[what]
	delete(w.faults, what)
	return fault
}

// service is one that the shop calls.
type service struct{ *world }

func (s service) Reserve(context.Context, purchase) error { return s.call("reserve") }
func (s service) Release(context.Context, purchase) error { return s.call("release") }
func (s service) Charge(context.Context, purchase) error  { return s.call("charge") }
func (s service) Refund(context.Context, purchase) error  { return s.call("refund") }
func (s service) Confirm(context.Context, purchase) error { return s.call("confirm") }

// A handler that undoes by hand forgets what it has done when it is killed, and takes a lost answer
// for a failure.
func Example_byHand() {
	w := &world{faults: map[string]error{"charge": errors.New("timeout")}}
	inventory, card, orders := service{w}, service{w}, service{w}

	checkout := func(ctx context.Context, o purchase) error {
		if err := inventory.Reserve(ctx, o); err != nil { // 1
			return err
		}
		if err := card.Charge(ctx, o); err != nil { // 2
			return errors.Join(err, inventory.Release(ctx, o)) // 3
		}
		if err := orders.Confirm(ctx, o); err != nil { // 4
			return errors.Join(err, card.Refund(ctx, o), inventory.Release(ctx, o)) // 5
		}
		return nil
	}

	err := checkout(context.Background(), purchase{ID: "order-1"})
	for err != nil {
		err = checkout(context.Background(), purchase{ID: "order-1"}) // its message comes again
	}
	fmt.Println(strings.Join(w.happened, ", "))
	// Output: reserve, charge, release, reserve, charge, confirm
}

func ExampleNew() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	st := memory.New() // postgres.New in earnest
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "payments", Key: consumer.NoMessages()},
		Recovery: consumer.SafeToRepeat(23 * time.Hour), // the provider recognises a call that comes again
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	say := func(what string) func(context.Context, *purchase) error {
		return func(context.Context, *purchase) error { fmt.Println(what); return nil }
	}
	checkout, err := saga.New(st, saga.Definition[purchase]{
		Name: "checkout",
		Steps: []saga.Step[purchase]{
			{Name: "reserve", Do: saga.Local(say("reserve")), Compensate: saga.Local(say("release"))},
			{Name: "charge", Do: saga.Leased(payments, say("charge")), Compensate: saga.Leased(payments, say("refund"))},
			{Name: "confirm", Do: saga.Local(func(context.Context, *purchase) error {
				return dedup.Permanent(errors.New("no courier goes there"))
			})},
		},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, checkout)
	if err != nil {
		fmt.Println(err)
		return
	}
	var running errgroup.Group
	running.Go(func() error { return runner.Run(ctx) })

	key := dedup.Key{Scope: dedup.Global, ID: "order-1"}
	for range 2 { // a second Start joins the first
		if _, err := checkout.Start(ctx, key, purchase{ID: "order-1"}); err != nil {
			fmt.Println(err)
			return
		}
	}
	order, err := checkout.Wait(ctx, key)
	fmt.Println(order.Status, err)
	stop()
	_ = running.Wait()
	// Output:
	// reserve
	// charge
	// refund
	// release
	// ROLLED_BACK <nil>
}
