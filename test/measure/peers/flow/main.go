package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "flow:", err)
		os.Exit(1)
	}
}

// The figures that -only can name, in the order of the last line.
const (
	byDefault = "wait12,wait1,wide,peer,failing"
	onRequest = "grouped,ceiling,nolanes,later,outage,memory,tenants"
)

// options are the flags.
type options struct {
	only, brokers             []string
	rounds, calls, partitions int
	call                      time.Duration
	rate, backlog             int
	length                    time.Duration
	profile                   string
	volatile                  bool
}

func parse(args []string) (o options, err error) {
	flags := flag.NewFlagSet("flow", flag.ContinueOnError)
	only := flags.String("only", byDefault, "comma-separated: the figures to measure; there are also "+onRequest)
	brokers := flags.String("brokers", strings.Join(everyBroker, ","), "comma-separated: those of failing and later")
	flags.IntVar(&o.partitions, "partitions", 12, "partitions of a topic, but for wait1")
	flags.IntVar(&o.rounds, "rounds", 3, "how often each backlog is measured; the median counts")
	flags.IntVar(&o.calls, "calls", 60, "the length of a turn on a backlog: messages for each lane")
	flags.DurationVar(&o.call, "call", 50*time.Millisecond, "how long a handler waits for each message of a backlog")
	flags.IntVar(&o.rate, "rate", 0, "steady arrivals a second, for each consumer (default 50 for failing, 30 for later and outage)")
	flags.DurationVar(&o.length, "length", 0, "how long they go on (default 155s for failing, 80s for later, 200s for outage)")
	flags.IntVar(&o.backlog, "backlog", 1_000_000, "waiting messages, for memory; tenants has a hundredth of them")
	flags.StringVar(&o.profile, "cpuprofile", "", "write a CPU profile of this process for each turn on a backlog, to `FILE`.kind.round")
	flags.BoolVar(&o.volatile, "volatile", false, "allow a Postgres without fsync; its ratios mean nothing")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if o.only, err = choose("-only", *only, strings.Split(byDefault+","+onRequest, ",")); err != nil {
		return o, err
	}
	if o.brokers, err = choose("-brokers", *brokers, everyBroker); err != nil {
		return o, err
	}
	if o.rounds < 1 || o.partitions < 2 || o.calls < 3 || o.backlog < 100 || o.call <= 0 {
		return o, errors.New("-rounds: at least 1; -partitions: at least 2; -calls: at least 3; -backlog: at least 100; -call: above 0")
	}
	if o.rate < 0 || o.rate > 10_000 || o.length < 0 || o.arrivals(30, 80*time.Second).messages() < 10 {
		return o, errors.New("-rate, -length: at least 10 messages, and at most 10,000 a second")
	}
	return o, nil
}

func choose(name, list string, known []string) ([]string, error) {
	chosen := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	for _, one := range chosen {
		if !slices.Contains(known, one) {
			return nil, fmt.Errorf("%s: %q is none of %s", name, one, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}

// arrivals returns those of a workload, unless flags say otherwise.
func (o options) arrivals(rate int, length time.Duration) arrivals {
	return arrivals{rate: cmp.Or(o.rate, rate), length: cmp.Or(o.length, length)}
}

// bench is a run.
type bench struct {
	*bed.Bed
	options
	peer *peer

	figures map[string]string
	total   books
	wrong   error // names the turns whose books are wrong
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	b := &bench{figures: make(map[string]string)}
	if b.options, err = parse(args); err != nil {
		return err
	}
	if b.Bed, err = bed.Open(ctx, "flow", b.volatile); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close(context.WithoutCancel(ctx))) }()
	servers, err := b.Describe(ctx, b.partitions)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, servers)
	if err := b.measureWaiting(ctx, out); err != nil {
		return err
	}
	for _, workload := range []struct {
		name    string
		measure func(context.Context, io.Writer) error
	}{
		{"failing", b.measureFailing}, {"later", b.measureLater}, {"outage", b.measureOutage}, {"memory", b.measureMemory}, {"tenants", b.measureTenants},
	} {
		if !slices.Contains(b.only, workload.name) {
			continue
		}
		if err := workload.measure(ctx, out); err != nil {
			return fmt.Errorf("%s: %w", workload.name, err)
		}
	}
	return b.summarize(out)
}

// enter adds the books of a turn whose consumer has stopped, and returns its dead letters.
func (b *bench) enter(ctx context.Context, t *turn, name string) (dead int, err error) {
	found, dead, err := t.books(ctx)
	if err != nil {
		return 0, err
	}
	if b.total.add(found); found != (books{}) {
		b.wrong = errors.Join(b.wrong, fmt.Errorf("%s: %v", name, found))
	}
	return dead, nil
}

// note keeps a figure for the last line.
func (b *bench) note(name, format string, values ...any) {
	b.figures[name] = fmt.Sprintf(format, values...)
}

// summarize prints the line that programs read. It fails if any books are wrong.
func (b *bench) summarize(out io.Writer) error {
	line := "FLOW"
	for name := range strings.SplitSeq(byDefault+","+onRequest, ",") {
		if figure, measured := b.figures[name]; measured {
			line += " " + name + "=" + figure
		}
	}
	_, err := fmt.Fprintf(out, "\n%s %v\n", line, b.total)
	return errors.Join(err, b.wrong)
}

func newTable(out io.Writer, heads string) *tabwriter.Writer {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, heads+"\t")
	return table
}
