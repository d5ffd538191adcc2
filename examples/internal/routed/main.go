// Command routed is the checkout example on Watermill's routers, without a service or a webhook. The tests run it.
package main

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/examples/internal/simulation"
)

func main() {
	simulation.Main(simulation.Shop{
		Services: map[string]func(context.Context, simulation.Place) error{"shop": serving("shop", runShop), "depot": serving("depot", runInventory)},
		Open:     open,
	})
}

func serving(name string, run func(context.Context, *service) error) func(context.Context, simulation.Place) error {
	return func(ctx context.Context, at simulation.Place) error {
		s, err := openService(ctx, at, name)
		if err != nil {
			return err
		}
		return run(ctx, s)
	}
}

// open makes the topics, and returns what starts an instance.
func open(ctx context.Context, at simulation.Place) (func(context.Context, simulation.Order) error, error) {
	s, err := openService(ctx, at, "shop")
	if err != nil {
		return nil, err
	}
	for _, name := range topics {
		if err := s.broker.Make(ctx, at.Name(name)); err != nil {
			return nil, fmt.Errorf("make topic: %w", err)
		}
	}
	checkout, err := newCheckout(s)
	return func(ctx context.Context, sent simulation.Order) error {
		o := order{ID: sent.ID, Item: sent.Item, Pieces: sent.Pieces, Cents: sent.Cents, City: sent.City, Late: sent.Late}
		_, err := checkout.Start(ctx, keyOf(o), o)
		return err
	}, err
}

// keyOf identifies the intent: a repeated order joins the existing saga.
func keyOf(o order) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: o.ID} }
