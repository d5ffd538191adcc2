package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// result is what the turns of a kind gave.
type result struct {
	kind     kind
	messages int
	turns    []figures
	// These are set for a twin.
	wiring   wiring
	original *result
}

// describe says how the figures were taken.
func (b *bench) describe(ctx context.Context, out io.Writer, rounds int) error {
	servers, err := b.Describe(ctx, b.partitions)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, `%s
Rows of about 300 bytes. Medians of %d turns, each with new tables and a new group; a ratio is within a round.
CPU time and allocations are those of a message; 0 in Postgres when that is elsewhere.

`, servers, rounds)
	return err
}

// report prints the medians. The first kind is what the others are compared with.
func report(out io.Writer, results []*result) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\tmessages\ta second\tover the first\tin all rounds\tround trips\tCPU here\tin Postgres\tallocations\tlost\tdoubled\t")
	for _, r := range results {
		lost, doubled := r.books()
		each := func(of func(one figures) float64) float64 {
			return bed.Median(r.turns, func(one figures) float64 { return of(one) / float64(one.messages) })
		}
		ratios := r.ratios(results[0])
		fmt.Fprintf(table, "%s\t%d\t%.0f\t%.2f\t%.2f-%.2f\t%.2f\t%.0fµs\t%.0fµs\t%.0f\t%d\t%d\t\n", r.kind.name, r.messages,
			bed.Median(r.turns, figures.rate), r.over(results[0]), slices.Min(ratios), slices.Max(ratios),
			each(func(one figures) float64 { return float64(one.trips) }),
			each(func(one figures) float64 { return float64(one.client.Microseconds()) }),
			each(func(one figures) float64 { return float64(one.database.Microseconds()) }),
			each(func(one figures) float64 { return float64(one.allocations) }), lost, doubled)
	}
	return table.Flush()
}

// summarize prints the line that programs read.
func summarize(out io.Writer, results []*result) error {
	line, lost, doubled := "RATIO", 0, 0
	untyped := slices.IndexFunc(results, func(r *result) bool { return r.kind.key == "untyped" })
	for _, r := range results {
		switch {
		case r.original != nil:
			line += fmt.Sprintf(" %s/%s=%.2f", r.kind.key, r.original.kind.key, r.over(r.original))
		case r.kind.key == "typed" && untyped >= 0:
			line += fmt.Sprintf(" typed/untyped=%.2f", r.over(results[untyped]))
		case r.kind.key != "ours" && r.kind.key != "untyped":
			line += fmt.Sprintf(" %s=%.2f", r.kind.key, r.over(results[0]))
		}
		lostHere, doubledHere := r.books()
		lost, doubled = lost+lostHere, doubled+doubledHere
	}
	_, err := fmt.Fprintf(out, "\n%s lost=%d doubled=%d\n", line, lost, doubled)
	return err
}

func (r *result) books() (lost, doubled int) {
	for _, one := range r.turns {
		lost, doubled = lost+one.lost, doubled+one.doubled
	}
	return lost, doubled
}

// ratios says how many times as fast a kind was as another one, in each round.
func (r *result) ratios(base *result) []float64 {
	ratios := make([]float64, len(r.turns))
	for i, one := range r.turns {
		ratios[i] = one.rate() / base.turns[i].rate()
	}
	return ratios
}

// over is their median.
func (r *result) over(base *result) float64 {
	return bed.Median(r.ratios(base), func(ratio float64) float64 { return ratio })
}
