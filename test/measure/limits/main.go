//go:build unix

// Command limits measures how each input of docs/limits.md grows: processor time, peak memory and allocated bytes at a
// usual size and at ten times that. It then sends the worst requests of 1 MiB to the HTTP guard and to each webhook
// sender. Peaks are taken in a process of their own. All but the inputs of elsewhere.go run on the memory store.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
)

func main() {
	command := flag.String("oncebox", "", "the command (default: what needs it or Postgres is left out)")
	only := flag.String("only", "", "measure only the inputs and entry points whose names have this text")
	request := flag.String("request", "", "send one request, as in 'Meta/zeros', and print the peak of the heap in bytes")
	name := flag.String("input", "", "handle one input of -size, as in 'saga data: levels', and print the same")
	size := flag.Int("size", 1, "of -input")
	flag.Parse()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	var err error
	ctx, chosen := context.Background(), slices.IndexFunc(inputs(), func(one input) bool { return one.String() == *name })
	switch door, shape, is := strings.Cut(*request, "/"); {
	case is:
		err = sendShape(ctx, door, shape)
		fmt.Print(heapPeak())
	case chosen >= 0:
		err = inputs()[chosen].of(*size)(ctx)
		fmt.Print(heapPeak())
	case *name != "":
		err = fmt.Errorf("no input %q", *name)
	default:
		err = report(ctx, *command, *only)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "limits:", err)
		os.Exit(1)
	}
}

func report(ctx context.Context, command, only string) (failed error) {
	all := inputs()
	if command != "" {
		drop, err := install(ctx)
		if err != nil {
			return err
		}
		defer func() { failed = errors.Join(failed, drop()) }()
		all = append(inputsElsewhere(command), all...) // first: the peak memory of a child includes its parent's
	}
	lines := []string{"input\tusual\tms\tpeak MB\tten times: ms\tpeak MB\ttime ×\tpeak ×\tallocated ×"}
	var measured int
	var worst cost // of the ratios
	var largest float64
	for _, one := range all {
		if !strings.Contains(one.String(), only) {
			continue
		}
		usual, large, err := one.measure(ctx)
		if err != nil {
			return fmt.Errorf("%v: %w", one, err)
		}
		ratio, allocated := cost{seconds: large.seconds / usual.seconds, peak: large.peak / usual.peak}, "-"
		if usual.allocated > 0 {
			ratio.allocated = large.allocated / usual.allocated
			allocated = fmt.Sprintf("%.1f", ratio.allocated)
		}
		if !one.control {
			measured++
			worst = cost{max(worst.seconds, ratio.seconds), max(worst.peak, ratio.peak), max(worst.allocated, ratio.allocated)}
		}
		lines = append(lines, fmt.Sprintf("%v\t%d\t%.3f\t%.0f\t%.3f\t%.0f\t%.1f\t%.1f\t%s",
			one, one.usual, usual.seconds*1e3, usual.peak/1e6, large.seconds*1e3, large.peak/1e6, ratio.seconds, ratio.peak, allocated))
	}
	for _, door := range doorNames() {
		if !strings.Contains(door, only) {
			continue
		}
		shape, most, err := worstRequest(ctx, door)
		if err != nil {
			return fmt.Errorf("%s: %w", door, err)
		}
		largest = max(largest, most.peak)
		lines = append(lines, fmt.Sprintf("1 MiB to %s: %s\t\t%.0f\t%.1f\t\t\t\t", door, shape, most.seconds*1e3, most.peak/1e6))
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintf(table, "%s\nLIMITS inputs=%d worst_time=%.1f worst_memory=%.1f worst_allocated=%.1f largest_request_mb=%.1f\n",
		strings.Join(lines, "\n"), measured, worst.seconds, worst.peak, worst.allocated, largest/1e6)
	return errors.Join(err, table.Flush())
}
