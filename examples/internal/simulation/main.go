// Command checkout runs a saga across three services, two of which are killed repeatedly. Every customer who is charged
// gets the order or a refund. Start with shop.go, which defines the saga.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// programs are what the service processes run.
var programs = map[string]func(context.Context, *service) error{"shop": runShop, "inventory": runInventory}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if len(os.Args) == 3 && programs[os.Args[1]] != nil {
		err = serve(ctx, os.Args[1], os.Args[2])
	} else {
		err = play(ctx, os.Args[1:]) // the simulation, which starts this program again for each service
	}
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		log.Fatalln("checkout:", err)
	}
}

// serve runs a service until it is killed.
func serve(ctx context.Context, name, told string) error {
	var at place
	if err := json.Unmarshal([]byte(told), &at); err != nil {
		return err
	}
	s, err := openService(ctx, at, name)
	if err != nil {
		return err
	}
	defer s.close()
	return programs[name](ctx, s)
}

// settings holds the command's flags.
type settings struct {
	broker    string
	orders    int
	killEvery time.Duration
	seed      uint64
}

func play(ctx context.Context, args []string) error {
	var s settings
	flags := flag.NewFlagSet("checkout", flag.ContinueOnError)
	flags.StringVar(&s.broker, "broker", brokers.NATS, "the broker between the services: nats or rabbitmq")
	flags.IntVar(&s.orders, "orders", 200, "number of orders, sent at 25 a second")
	flags.DurationVar(&s.killEvery, "kill-every", 500*time.Millisecond, "time between two kills, which end after 20 s; 0 disables them")
	flags.Uint64Var(&s.seed, "seed", 1, "seed that assigns failures to orders")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if os.Getenv("ONCEBOX_POSTGRES_DSN") == "" {
		return errors.New("ONCEBOX_POSTGRES_DSN is not set; run `make example FOR=checkout`, which starts the servers")
	}
	w, err := openWorld(ctx, s)
	if err != nil {
		return err
	}
	defer w.close()
	return w.run(ctx)
}
