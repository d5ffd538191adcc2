// Command sagas runs random orders through a saga over three services, each a process with a database of its own, on NATS.
//
// The processes are killed, and some stay down for longer than the saga waits. Receivers fail until their commands are dead letters,
// and an operator redrives all that the forecast allows. In the end each order must be paid and shipped, or neither:
//
//	unbalanced   the stock, the provider's books or the parcels disagree with the end of the order's instance
//	doubled      something has taken effect twice
//	stalled      the instance has not ended
//
// It needs ONCEBOX_POSTGRES_DSN and ONCEBOX_NATS_URL; see `make histories ARGS=-sagas`. A seed repeats the fates of the orders, and not
// the timing.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
)

func main() {
	serveIfChild()
	var s settings
	flag.IntVar(&s.instances, "instances", 5000, "how many orders to place")
	flag.Uint64Var(&s.seed, "seed", 1, "the seed of the orders' fates and of the kills")
	flag.BoolVar(&s.unguarded, "unguarded", false, "let the depot take commands as plain messages, which must fail")
	flag.BoolVar(&s.verbose, "v", false, "print the log of the services")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	found, err := run(ctx, s, os.Stdout)
	if stop(); err == nil && found.unbalanced+found.doubled+found.stalled > 0 {
		err = errors.New("not every order has ended as promised")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "sagas:", err)
		os.Exit(1)
	}
}

// settings are what a run is asked for.
type settings struct {
	instances          int
	seed               uint64
	unguarded, verbose bool
}
