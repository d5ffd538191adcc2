//go:build unix

// Command limits measures how the inputs of docs/limits.md grow: processor time and allocated bytes at a usual size and
// at ten times that. It then sends the worst requests of 1 MiB to the HTTP guard and to each webhook sender, each in a
// process of its own, and takes the largest heap. All runs on the memory store.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"text/tabwriter"
)

func main() {
	binary := flag.String("oncebox", "", "the command, with which oncebox.yaml is measured (default: it is left out)")
	only := flag.String("only", "", "measure only the inputs and entry points whose names have this text")
	request := flag.String("request", "", "send one request, as in 'Meta/zeros', and print the largest heap in bytes")
	flag.Parse()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	var err error
	if door, shape, is := strings.Cut(*request, "/"); is {
		err = printHeap(context.Background(), door, shape)
	} else {
		err = report(context.Background(), *binary, *only)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "limits:", err)
		os.Exit(1)
	}
}

func report(ctx context.Context, binary, only string) error {
	all := inputs()
	if binary != "" {
		all = append([]input{designInput(binary)}, all...) // first: the peak memory of a child includes its parent's
	}
	lines := []string{"input\tusual\tms\tMB\tten times: ms\tMB\ttime ×\tmemory ×"}
	var measured int
	var worstTime, worstMemory, largest float64
	for _, one := range all {
		if !strings.Contains(one.name, only) {
			continue
		}
		usual, large, err := one.measure(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", one.name, err)
		}
		timeRatio, memoryRatio := large.seconds/usual.seconds, large.bytes/usual.bytes
		if !one.control {
			measured, worstTime, worstMemory = measured+1, max(worstTime, timeRatio), max(worstMemory, memoryRatio)
		}
		lines = append(lines, fmt.Sprintf("%s\t%d\t%.3f\t%.2f\t%.3f\t%.2f\t%.1f\t%.1f",
			one.name, one.usual, usual.seconds*1e3, usual.bytes/1e6, large.seconds*1e3, large.bytes/1e6, timeRatio, memoryRatio))
	}
	for _, door := range doorNames() {
		if !strings.Contains(door, only) {
			continue
		}
		shape, worst, err := worstRequest(ctx, door)
		if err != nil {
			return fmt.Errorf("%s: %w", door, err)
		}
		largest = max(largest, worst.bytes)
		lines = append(lines, fmt.Sprintf("1 MiB to %s: %s\t\t%.0f\t%.1f\t\t\t\t", door, shape, worst.seconds*1e3, worst.bytes/1e6))
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintf(table, "%s\nLIMITS inputs=%d worst_time=%.1f worst_memory=%.1f largest_request_mb=%.1f\n",
		strings.Join(lines, "\n"), measured, worstTime, worstMemory, largest/1e6)
	return errors.Join(err, table.Flush())
}
