package consumer_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// A payment times out and is parked. The reconciliation finds it at the provider and stores its answer.
func ExampleNewReconciliation() {
	ctx := context.Background()
	payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Manual(),
	})
	if err != nil {
		panic(err)
	}
	order := consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "o1"}}
	pay := func(context.Context) (store.Answer, error) { return store.Answer{}, errors.New("timeout") }
	for range 2 { // the retry parks the intent
		_, err := payments.Do(ctx, order, pay)
		fmt.Println("parked:", errors.Is(err, consumer.ErrUnresolved))
	}

	reconciliation, err := consumer.NewReconciliation(payments, consumer.ReconciliationConfig{
		Ask: consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
			return consumer.TookEffect(store.Answer{Body: []byte("pi_1")}, "found at the provider"), nil
		}),
	})
	if err != nil {
		panic(err)
	}
	if _, err := reconciliation.Once(ctx); err != nil { // a service calls Run instead
		panic(err)
	}
	reply, err := payments.Lookup(ctx, order.Key)
	if err != nil {
		panic(err)
	}
	fmt.Printf("payment: %s\n", reply.Answer.Body)

	// Output:
	// parked: false
	// parked: true
	// payment: pi_1
}
