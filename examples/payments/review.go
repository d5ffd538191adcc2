package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
)

// review plays an operator: it looks for each parked order at the bank, and resolves it. The audit trail records who
// decided and why.
func review(ctx context.Context, pool *pgxpool.Pool, st store.Resolver, bank till) (parked int, err error) {
	const grace, limit = time.Hour, 100 // skip records that a worker may still be handling
	listed, err := st.Unresolved(ctx, transfers, grace, 0, limit)
	for _, one := range listed {
		order := one.Key.ID
		said := store.Resolution{ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Who: "Ada"}
		if arrived(bank, one.Calls) {
			said.Verb, said.Why = store.ResolveCompleted, "the transfer is on the bank's statement"
			said.Retention = consumer.DefaultRetention
			err = st.Resolve(ctx, said, book(order))
		} else {
			said.Verb, said.Why = store.ResolveReopened, "the bank has no such transfer"
			if err = st.Resolve(ctx, said, nil); err == nil {
				err = send(pool, bank.Name, order) // the next delivery may run
			}
		}
		if err != nil {
			return 0, err
		}
		fmt.Printf("%s is parked: %s\n    %s says: %s, because %s\n", order, one.Reason, said.Who, said.Verb, said.Why)
	}
	return len(listed), err
}

// arrived looks for the transfer at the bank, by its EndToEndId.
func arrived(bank till, calls []store.MadeCall) bool {
	return slices.ContainsFunc(bank.fake.Books(), func(booked fakeprovider.Charge) bool {
		return slices.ContainsFunc(calls, func(call store.MadeCall) bool { return call.Key == booked.Key })
	})
}
