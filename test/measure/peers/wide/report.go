package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

func (r round) ratio() float64 { return r.ours.rate / r.baseline.rate }

// report prints a table, and the line that programs read. It fails if an effect was lost or doubled.
func report(out io.Writer, contests []*contest) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "name\tway in\tmessages/s (baseline)\tratio (range)\tround trips (baseline)")
	line, lost, doubled := "WIDE", 0, 0
	for _, c := range contests {
		var ratios []float64
		for _, played := range c.rounds {
			ratios = append(ratios, played.ratio())
			lost, doubled = lost+played.ours.lost+played.baseline.lost, doubled+played.ours.doubled+played.baseline.doubled
		}
		ratio, trips := bed.Median(c.rounds, round.ratio), ""
		if c.isFar {
			trips = c.medians("%.2f", func(of result) float64 { return of.trips })
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%.3f (%.3f–%.3f)\t%s\n", c.key(), c.title, c.medians("%.0f", func(of result) float64 { return of.rate }),
			ratio, slices.Min(ratios), slices.Max(ratios), trips)
		line += fmt.Sprintf(" %s=%.3f", c.key(), ratio)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(out, "%s lost=%d doubled=%d\n", line, lost, doubled); err != nil || lost+doubled == 0 {
		return err
	}
	return errors.New("effects were lost or doubled")
}

// medians formats a figure of ours, and that of the baseline in parentheses.
func (c *contest) medians(format string, figure func(result) float64) string {
	return fmt.Sprintf(format+" ("+format+")",
		bed.Median(c.rounds, func(played round) float64 { return figure(played.ours) }),
		bed.Median(c.rounds, func(played round) float64 { return figure(played.baseline) }))
}
