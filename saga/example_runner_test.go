package saga_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// Start only stores an instance. A runner, in this process or another, executes its steps.
func ExampleNewRunner() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	st := memory.New() // postgres.New in production
	signup, err := saga.New(st, saga.Definition[string]{
		Name: "signup",
		Steps: []saga.Step[string]{{Name: "create", Do: saga.Local(func(_ context.Context, user *string) error {
			fmt.Println("create account for", *user)
			return nil
		})}},
	})
	if err != nil {
		panic(err)
	}
	key := dedup.Key{Scope: dedup.Global, ID: "signup-1"}
	if _, err := signup.Start(ctx, key, "ada"); err != nil {
		panic(err)
	}

	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, signup)
	if err != nil {
		panic(err)
	}
	stopped := make(chan error)
	go func() { stopped <- runner.Run(ctx) }()

	instance, err := signup.Wait(ctx, key)
	stop()
	if err := errors.Join(err, <-stopped); err != nil {
		panic(err)
	}
	fmt.Println(instance.Status)
	// Output:
	// create account for ada
	// COMPLETED
}

// An admin tool retries parked instances. It needs the services' store, but not their definitions.
func ExampleNewOperator() {
	ctx := context.Background()
	st := memory.New() // postgres.New in production
	operator := saga.NewOperator(st)

	parked, err := st.ListSagas(ctx, "checkout", store.SagasParked, 0, 100)
	if err != nil {
		panic(err)
	}
	for _, instance := range parked {
		// Expecting refuses an instance that has changed since it was listed.
		err := operator.Expecting(instance.Version).Retry(ctx, instance.ID, "ada", "provider is back")
		if err != nil && !errors.Is(err, store.ErrSagaMoved) {
			panic(err)
		}
	}
}
