package outbox_test

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

// An order that is paid in time gets no reminder.
func ExampleCancel() {
	st := memory.New() // postgres.New in earnest
	shop, err := consumer.New(st, consumer.Config{Name: "shop", Key: consumer.NoMessages()})
	if err != nil {
		panic(err)
	}
	const order = "o1"
	placed := func(ctx context.Context) error {
		return outbox.Append(ctx, st, outbox.Message{Topic: "reminders", Key: order, Delay: 24 * time.Hour})
	}
	paid := func(ctx context.Context) error {
		canceled, err := outbox.Cancel(ctx, st, outbox.Delayed{Topic: "reminders", Key: order})
		fmt.Println(canceled) // 0 if the reminder is already on its way
		return err
	}
	for i, handle := range []func(context.Context) error{placed, paid} {
		if _, err := shop.Do(context.Background(), dedup.Key{Scope: order, ID: fmt.Sprint(i)}, handle); err != nil {
			panic(err)
		}
	}
	// Output: 1
}
