package consumer_test

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// A sweeper deletes expired claims. Those of an idle consumer are kept for its Retention plus the Outage.
func ExampleNewSweeper() {
	ctx, st := context.Background(), memory.New()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.NoMessages()})
	if err != nil {
		panic(err)
	}
	order := dedup.Key{Scope: dedup.Global, ID: "o1"}
	if _, err := billing.Do(ctx, order, func(context.Context) error { return nil }); err != nil {
		panic(err)
	}
	st.Advance(consumer.DefaultRetention + consumer.DefaultOutage + time.Hour)

	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{})
	if err != nil {
		panic(err)
	}
	removed, err := sweeper.Once(ctx) // a service calls Run instead
	if err != nil {
		panic(err)
	}
	fmt.Println("claims deleted:", removed[store.SweepClaims])
	// Output: claims deleted: 1
}
