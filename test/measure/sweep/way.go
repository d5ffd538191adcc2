package main

import (
	"context"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
)

// way is how expired claims are removed.
type way struct {
	name string
	// timed makes the expired claims those of keys with a stable time, which lie in tables by day.
	timed  bool
	remove func(ctx context.Context, b *bed) error
}

var ways = []way{
	{"Sweeper", false, sweepOnce(store.SweepClaims)},
	{"Sweeper, by the day", true, sweepOnce(store.SweepDays)},
	{"one DELETE", false, func(ctx context.Context, b *bed) error {
		_, err := b.pool.Exec(ctx, `DELETE FROM `+schema+`.inbox WHERE at < now() - interval '7 days'`)
		return err
	}},
}

func sweepOnce(part store.SweepPart) func(ctx context.Context, b *bed) error {
	return func(ctx context.Context, b *bed) error {
		sweeper, err := consumer.NewSweeper(only{b.store, part}, consumer.SweeperConfig{})
		if err != nil {
			return err
		}
		_, err = sweeper.Once(ctx)
		return err
	}
}

// only is a store of which a sweeper sweeps one part.
type only struct {
	store.Sweeping
	part store.SweepPart
}

func (o only) Sweep(ctx context.Context, order store.SweepOrder) (store.Swept, error) {
	if order.Part != o.part {
		return store.Swept{Done: true}, nil
	}
	return o.Sweeping.Sweep(ctx, order)
}
