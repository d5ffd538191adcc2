package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
)

// benchFlags set the size of a run.
type benchFlags struct {
	connections, intents, deliveries int
	longest                          time.Duration
}

func (f benchFlags) validate() error {
	const mostConnections, mostDeliveries = 200, 5_000_000
	switch {
	case f.connections < 1 || f.connections > mostConnections:
		return wrongUse("--connections is not from 1 to %d", mostConnections)
	case f.intents < 1 || f.deliveries < 1 || f.intents > mostDeliveries/f.deliveries:
		return wrongUse("--intents times --deliveries is not from 1 to %d", mostDeliveries)
	case f.longest <= 0 || f.longest > time.Hour:
		return wrongUse("--for is not between 0 and 1h")
	}
	return nil
}

// benchView is what a bench has measured.
type benchView struct {
	Intents    int       `json:"intents"`
	Deliveries int       `json:"deliveries"`
	Took       age       `json:"took_seconds"`
	Rate       rate      `json:"deliveries_per_second"`
	Claims     timesView `json:"claims"`
	Duplicates timesView `json:"duplicates"`
	Failed     int       `json:"failed"`
	// LeastEffects and MostEffects are the extremes over all intents. Both must be 1.
	LeastEffects int64 `json:"least_effects_per_intent"`
	MostEffects  int64 `json:"most_effects_per_intent"`
}

// timesView summarises the latency of deliveries.
type timesView struct {
	Count int     `json:"count"`
	Half  seconds `json:"p50_seconds"`
	Most  seconds `json:"p99_seconds"`
}

// seconds is a short duration, printed as 1.234ms.
type seconds time.Duration

func (s seconds) String() string { return time.Duration(s).Round(time.Microsecond).String() }

// MarshalJSON gives seconds.
func (s seconds) MarshalJSON() ([]byte, error) { return age(s).MarshalJSON() }

func benchCommand() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use: "bench", Short: "Load-test this database with concurrent duplicates", Args: noArguments,
		Long: "Load-test this database with concurrent duplicates. Each intent is delivered several times to a\n" +
			"handler that writes a row. The command then checks that each intent has exactly one row.\n\n" +
			"It uses its own consumer, oncebox-bench, and removes its data afterwards. The load affects other\n" +
			"clients of the database. The role must be allowed to create a table in the schema.",
	}
	command.Flags().IntVar(&flags.connections, "connections", 8, "number of connections, and of concurrent deliveries")
	command.Flags().IntVar(&flags.intents, "intents", 2000, "number of intents")
	command.Flags().IntVar(&flags.deliveries, "deliveries", 5, "deliveries of each intent")
	command.Flags().DurationVar(&flags.longest, "for", 30*time.Second, "stop after this long, even if deliveries remain")
	sessionFlags(command)
	command.RunE = func(command *cobra.Command, _ []string) error {
		if err := flags.validate(); err != nil {
			return err
		}
		return inSession(command, int32(flags.connections), func(s *session) error { return runBench(command.Context(), s, flags) })
	}
	return asksOne(command)
}

func runBench(ctx context.Context, s *session, flags benchFlags) (err error) {
	b, err := newBench(ctx, s, flags)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.remove(ctx)) }()
	view, err := b.run(ctx)
	if err != nil {
		return err
	}
	err = s.print(view,
		fmt.Sprintf("%d deliveries of %d intents in %v: %.0f a second, %d failed", view.Deliveries, view.Intents, view.Took, view.Rate, view.Failed),
		table{
			{"", "COUNT", "P50", "P99"},
			{"claims", view.Claims.Count, view.Claims.Half, view.Claims.Most},
			{"duplicates", view.Duplicates.Count, view.Duplicates.Half, view.Duplicates.Most},
		},
		fmt.Sprintf("effects per intent: %d to %d", view.LeastEffects, view.MostEffects))
	switch {
	case err != nil:
		return err
	case view.MostEffects > 1 || view.Intents > 0 && view.LeastEffects != 1:
		return errors.New("an intent has not taken effect exactly once: please report this")
	case view.Failed > 0:
		return fmt.Errorf("%d deliveries failed: %w", view.Failed, b.failure)
	}
	return nil
}
