package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/ThreeDotsLabs/watermill/message"
)

// cost is what one message of a variant costs when it runs alone.
type cost struct{ trips, walBytes float64 }

// measureCost handles count messages of v on one connection after another, with nothing
// else going on. A checkpoint before it and a warm-up keep full-page images out of it.
func measureCost(ctx context.Context, b *bed, v variant, count int) (cost, error) {
	// No relay listens, which the store checks every 5 s. That is no cost of a message, so it comes first.
	if err := b.store.WakeNow(ctx); err != nil {
		return cost{}, err
	}
	if _, err := b.runAlone(ctx, v, max(count/5, 1)); err != nil {
		return cost{}, err
	}
	return b.runAlone(ctx, v, max(count, 1))
}

// runAlone returns the median of the trips of count messages, and the mean of their WAL. What comes between them is
// left out. The median leaves out a new connection and what is sent by the clock, however slow the machine is.
func (b *bed) runAlone(ctx context.Context, v variant, count int) (one cost, err error) {
	handle := func(msg *message.Message) {
		msg.SetContext(ctx)
		if _, failure := v.handle(msg); failure != nil {
			err = fmt.Errorf("%s: %w", v.name, failure)
		}
	}
	trips := make([]float64, count)
	for i := range trips {
		if v.between != nil {
			handle(v.between())
		}
		before, positionErr := b.walPosition(ctx)
		sent := b.trips.Count()
		handle(v.next())
		trips[i] = float64(b.trips.Count() - sent)
		after, afterErr := b.walPosition(ctx)
		one.walBytes += (after - before) / float64(count)
		if err = errors.Join(err, positionErr, afterErr); err != nil {
			return one, err
		}
	}
	slices.Sort(trips)
	one.trips = trips[count/2]
	return one, nil
}

func (b *bed) walPosition(ctx context.Context) (position float64, err error) {
	err = b.pool.QueryRow(ctx, `SELECT (pg_current_wal_insert_lsn() - '0/0')::float8`).Scan(&position)
	return position, err
}

// reportCosts prints round trips and WAL of each variant.
func reportCosts(ctx context.Context, b *bed, count int, out io.Writer) error {
	if _, err := b.pool.Exec(ctx, `CHECKPOINT`); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\nvariant\tround trips\tWAL bytes\tover bare\t")
	var bareWAL float64
	for i, v := range b.variants {
		one, err := measureCost(ctx, b, v, count)
		if err != nil {
			return err
		}
		if i == bare {
			bareWAL = one.walBytes
		}
		fmt.Fprintf(table, "%s\t%.2f\t%.0f\t%+.0f\t\n", v.name, one.trips, one.walBytes, one.walBytes-bareWAL)
	}
	return table.Flush()
}
