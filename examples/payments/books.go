package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// books holds the results of one provider, or their sum.
type books struct {
	name          string
	orders, calls int
	charged       int // orders that the provider has charged
	twice         int // those that it has charged more than once
	invoices      int
	lost          int // orders that are not charged, or have no invoice
}

// doBooks compares what the providers have charged with the invoices. The last books are the sum.
func doBooks(ctx context.Context, pool *pgxpool.Pool, tills []till) (all []books, err error) {
	rows, err := pool.Query(ctx, `SELECT order_id FROM invoice`)
	if err != nil {
		return nil, fmt.Errorf("read invoices: %w", err)
	}
	invoices := make(map[string]int)
	var order string
	if _, err := pgx.ForEachRow(rows, []any{&order}, func() error { invoices[order]++; return nil }); err != nil {
		return nil, fmt.Errorf("read invoices: %w", err)
	}
	sum := books{name: "all"}
	for _, till := range tills {
		own := books{name: till.Name}
		calls, charges := till.fake.Calls(), till.fake.Charges()
		for _, order := range till.orders {
			own.enter(calls[order], charges[order], invoices[order])
			sum.enter(calls[order], charges[order], invoices[order])
		}
		all = append(all, own)
	}
	return append(all, sum), nil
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
	letters, err := st.Letters(ctx, transfers, limit)
	if err != nil {
		return 0, 0, err
	}
	seen := make(map[dedup.ClaimID]bool)
	for _, letter := range letters {
		seen[letter.ClaimID] = true
	}
	entries, err := st.Resolutions(ctx, limit) // those of reconcilers, too
	done := make(map[dedup.ClaimID]bool)
	for _, entry := range entries {
		if seen[entry.ClaimID] {
			done[entry.ClaimID] = true
		}
	}
	return len(seen), len(done), err
}

// report prints the books and the result, and returns an error if they are wrong.
func report(out io.Writer, all []books, parked, resolved int) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "\n\torders\tcalls\tcharged\tcharged twice\tinvoices\tlost\t\n")
	for _, b := range all {
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t\n", b.name, b.orders, b.calls, b.charged, b.twice, b.invoices, b.lost)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	sum := all[len(all)-1]
	fmt.Fprintf(out, "\nRESULT orders=%d charged=%d lost=%d parked=%d resolved=%d charged_twice=%d never_charged=%d\n",
		sum.orders, sum.charged, sum.lost, parked, resolved, sum.twice, sum.orders-sum.charged)
	if sum.twice > 0 || sum.lost > 0 || sum.invoices != sum.orders || parked != resolved {
		return fmt.Errorf("the books are wrong: charged twice: %d, lost: %d, invoices: %d for %d orders, parked: %d, resolved: %d",
			sum.twice, sum.lost, sum.invoices, sum.orders, parked, resolved)
	}
	return nil
}
