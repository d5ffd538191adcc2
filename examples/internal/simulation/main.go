// Package simulation is the world around the checkout example: customers, a payment provider, kills, and the final check of the
// books. Your own program does not need it.
package simulation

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

	"github.com/jackc/pgx/v5/pgxpool"
)

// Shop is a program whose saga "checkout" reserves, charges and confirms orders.
type Shop struct {
	// Services are what the processes run, by name. "shop" has the saga, and "depot" the stock. "payments" is optional, and takes the
	// provider's webhooks.
	Services map[string]func(context.Context, Place) error
	// Open returns what starts an instance, with the order's ID as its key. What it has opened may last as long as the process.
	Open func(context.Context, Place) (start func(context.Context, Order) error, err error)
}

// Place is the configuration that is passed to the services.
type Place struct {
	Run      string // begins the names of schemas and topics, which are new each time
	Broker   string
	Provider string // the payment provider's URL
	Webhooks string // the address to which it sends them
}

// Secret signs the provider's webhooks.
const Secret = "whsec_example"

// Name returns that of a topic or of a service's schema, in this run.
func (p Place) Name(of string) string { return p.Run + "_" + of }

// Pool connects to the database of a service, which is a schema of its own.
func (p Place) Pool(ctx context.Context, service string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return nil, err
	}
	config.ConnConfig.RuntimeParams["search_path"], config.MaxConns = p.Name(service), 10
	return pgxpool.NewWithConfig(ctx, config)
}

// Main runs the simulation, which starts the program again for each service.
func Main(shop Shop) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if len(os.Args) == 3 && shop.Services[os.Args[1]] != nil {
		var at Place
		if err = json.Unmarshal([]byte(os.Args[2]), &at); err == nil {
			err = shop.Services[os.Args[1]](ctx, at)
		}
	} else {
		err = play(ctx, shop, os.Args[1:])
	}
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		log.Fatalln("checkout:", err)
	}
}

// settings holds the command's flags.
type settings struct {
	broker    string
	orders    int
	killEvery time.Duration
	seed      uint64
}

func play(ctx context.Context, shop Shop, args []string) error {
	var s settings
	flags := flag.NewFlagSet("checkout", flag.ContinueOnError)
	flags.StringVar(&s.broker, "broker", "nats", "the broker between the services: nats or rabbitmq")
	flags.IntVar(&s.orders, "orders", 200, "number of orders, sent at up to 25 a second")
	flags.DurationVar(&s.killEvery, "kill-every", time.Second, "time between two kills, which end after 20 s; 0 disables them")
	flags.Uint64Var(&s.seed, "seed", 1, "seed that assigns failures to orders")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if os.Getenv("ONCEBOX_POSTGRES_DSN") == "" {
		return errors.New("ONCEBOX_POSTGRES_DSN is not set; run `make example FOR=checkout`, which starts the servers")
	}
	w, err := openWorld(ctx, shop, s)
	if err != nil {
		return err
	}
	defer w.close()
	return w.run(ctx)
}
