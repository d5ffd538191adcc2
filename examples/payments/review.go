package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stripe/stripe-go/v85"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// review plays an operator: it looks for each parked order at Stripe, and resolves it. The audit trail records who
// decided and why.
func review(ctx context.Context, pool *pgxpool.Pool, st store.Resolver, fake *fakeprovider.Server) (parked int, err error) {
	const grace, limit = time.Hour, 100 // skip records that a worker may still be handling
	listed, err := st.Unresolved(ctx, "payments", grace, 0, limit)
	if err != nil {
		return 0, err
	}
	for _, one := range listed {
		due, err := orderOf(one.Key)
		if err != nil {
			return 0, err
		}
		said := store.Resolution{ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Who: "Ada"}
		if payment := find(fake, one.Calls); payment != nil {
			said.Verb, said.Why = store.ResolveCompleted, "Stripe has a payment with this reference"
			said.Retention = consumer.DefaultRetention
			err = st.Resolve(ctx, said, func(ctx context.Context) error {
				tx, err := postgres.TxFrom(ctx)
				if err != nil {
					return err
				}
				return book(ctx, tx, due, payment)
			})
		} else {
			said.Verb, said.Why = store.ResolveReopened, "Stripe has no payment with this reference"
			if err = st.Resolve(ctx, said, nil); err == nil {
				err = send(ctx, pool, due) // the next delivery may run
			}
		}
		if err != nil {
			return 0, err
		}
		fmt.Printf("%s is parked: %s\n    %s says: %s, because %s\n", due.OrderID, one.Reason, said.Who, said.Verb, said.Why)
	}
	return len(listed), nil
}

// orderOf finds the order of a record. The key of a typed handler is the type's name and the message's key.
func orderOf(key dedup.Key) (PaymentDue, error) {
	for _, due := range orders() {
		if key.ID == due.OrderID {
			return due, nil
		}
	}
	return PaymentDue{}, errors.New("a parked record belongs to no order")
}

// find looks for a payment by its reference, as an operator would in Stripe's dashboard.
func find(fake *fakeprovider.Server, calls []store.MadeCall) *stripe.PaymentIntent {
	for _, charge := range fake.Books() {
		if slices.ContainsFunc(calls, func(call store.MadeCall) bool { return call.Reference == charge.Reference }) {
			return &stripe.PaymentIntent{ID: charge.ID, Status: stripe.PaymentIntentStatusSucceeded}
		}
	}
	return nil
}
