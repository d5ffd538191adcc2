// Command items is the differential test for Redis and DynamoDB. It writes programs at random (program.go), and runs each twice
// (runs.go):
//
//	trial      on the store, with the options that were drawn; each account in a goroutine of its own; a relay on DynamoDB
//	reference  the same handler in a loop that has a map for its claims, and no oncebox
//
// Both must leave the same entries, the same events in the same order for each account, and the same dead letters. A program
// that differs or stalls is printed with its seed:
//
//	make differential STORE=dynamodb ARGS='-seed 17 -programs 1'
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
)

func main() {
	kind := flag.String("store", "", "redis or dynamodb")
	programs := flag.Int("programs", 500, "how many programs to run")
	seed := flag.Uint64("seed", 1, "the seed of the first program; the others follow it")
	flag.Parse()
	wrong, err := run(context.Background(), *kind, *seed, *programs, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "differential:", err)
	}
	if err != nil || wrong > 0 {
		os.Exit(1)
	}
}

// run returns how many programs have differed or stalled.
func run(ctx context.Context, kind string, seed uint64, programs int, out io.Writer) (wrong int, err error) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	if beds[kind] == nil {
		return 0, fmt.Errorf("-store: %q is not redis or dynamodb", kind)
	}
	differed, stalled := 0, 0
	for i := range uint64(programs) {
		p := draw(kind, seed+i)
		want := p.reference()
		got, ended, err := p.trial(ctx)
		switch {
		case err != nil:
			return 0, fmt.Errorf("%v: %w", p, err)
		case !ended:
			stalled++
		case !reflect.DeepEqual(want, got):
			differed++
		default:
			continue
		}
		fmt.Fprintf(out, "%v\n\tended:     %v\n\treference: %+v\n\ttrial:     %+v\n", p, ended, want, got)
	}
	fmt.Fprintf(out, "DIFFERENTIAL store=%s programs=%d refused=0 differed=%d stalled=%d\n", kind, programs, differed, stalled)
	return differed + stalled, nil
}
