package main

import (
	"context"
	"fmt"
	"io"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store/postgres"
)

// books holds the results.
type books struct {
	orders, calls int
	charged       int // orders that Stripe has charged
	twice         int // those that it has charged more than once
	invoices      int
	lost          int // orders that are not charged, or have no invoice
}

// doBooks compares what Stripe has charged with the invoices.
func doBooks(ctx context.Context, pool *pgxpool.Pool, fake *fakeprovider.Server) (sum books, err error) {
	rows, err := pool.Query(ctx, `SELECT order_id FROM invoice`)
	if err != nil {
		return sum, fmt.Errorf("read invoices: %w", err)
	}
	invoices := make(map[string]int)
	var order string
	if _, err := pgx.ForEachRow(rows, []any{&order}, func() error { invoices[order]++; return nil }); err != nil {
		return sum, fmt.Errorf("read invoices: %w", err)
	}
	calls, charges := fake.Calls(), fake.Charges()
	for _, due := range orders() {
		sum.enter(calls[due.OrderID], charges[due.OrderID], invoices[due.OrderID])
	}
	return sum, nil
}

// enter adds an order.
func (b *books) enter(calls, charges, invoices int) {
	b.orders++
	b.calls += calls
	b.invoices += invoices
	if charges > 0 {
		b.charged++
	}
	if charges > 1 {
		b.twice++
	}
	if charges == 0 || invoices == 0 {
		b.lost++
	}
}

// countParked returns how many orders were parked, and how many of them an operator has resolved.
func countParked(ctx context.Context, st *postgres.Store) (parked, resolved int, err error) {
	const limit = 1000
	letters, err := st.Letters(ctx, "payments", limit)
	if err != nil {
		return 0, 0, err
	}
	seen := make(map[dedup.ClaimID]bool)
	for _, letter := range letters {
		seen[letter.ClaimID] = true
	}
	entries, err := st.Resolutions(ctx, limit)
	done := make(map[dedup.ClaimID]bool)
	for _, entry := range entries {
		if seen[entry.ClaimID] {
			done[entry.ClaimID] = true
		}
	}
	return len(seen), len(done), err
}

// report prints the books and the result, and returns an error if they are wrong.
func report(out io.Writer, sum books, parked, resolved int) error {
	fmt.Fprintf(out, "\n%d orders took %d calls to Stripe, and have %d invoices", sum.orders, sum.calls, sum.invoices)
	fmt.Fprintf(out, "\nRESULT orders=%d charged=%d lost=%d parked=%d resolved=%d charged_twice=%d never_charged=%d\n",
		sum.orders, sum.charged, sum.lost, parked, resolved, sum.twice, sum.orders-sum.charged)
	if sum.twice > 0 || sum.lost > 0 || sum.invoices != sum.orders || parked != resolved {
		return fmt.Errorf("the books are wrong: charged twice: %d, lost: %d, invoices: %d for %d orders, parked: %d, resolved: %d",
			sum.twice, sum.lost, sum.invoices, sum.orders, parked, resolved)
	}
	return nil
}
