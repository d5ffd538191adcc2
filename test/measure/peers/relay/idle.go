package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// elsewhere returns a store that shares nothing but the database with the others, like that of another process.
func (b *bed) elsewhere(ctx context.Context, trips *roundtrips.Counter) (st *postgres.Store, leave func(), err error) {
	config := b.pool.Config()
	config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, nil, err
	}
	if st, err = postgres.New(pool, postgres.Config{Schema: schema}); err != nil {
		pool.Close()
		return nil, nil, err
	}
	return st, pool.Close, nil
}

// idle counts on the sockets all that a relay without messages sends, the pool's pings included.
func (b *bed) idle(ctx context.Context, during time.Duration, out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\nan idle relay\tround trips a minute\t")
	for _, pollMax := range []time.Duration{time.Second, time.Minute} {
		trips, err := b.idleTrips(ctx, pollMax, during)
		if err != nil {
			return err
		}
		fmt.Fprintf(table, "PollMax %v\t%.1f\t\n", pollMax, float64(trips)/during.Minutes())
	}
	return table.Flush()
}

func (b *bed) idleTrips(ctx context.Context, pollMax, during time.Duration) (count int64, err error) {
	if _, err := b.migrate(ctx); err != nil {
		return 0, err
	}
	trips := new(roundtrips.Counter)
	st, leave, err := b.elsewhere(ctx, trips)
	if err != nil {
		return 0, err
	}
	defer leave()
	relay, err := outbox.NewRelay(st, &nowhere{}, outbox.RelayConfig{PollMax: pollMax})
	if err != nil {
		return 0, err
	}
	err = relay.RunAround(ctx, func(ctx context.Context) error {
		for range 2 { // the first turn lets the polls slow down
			before := trips.Count()
			select {
			case <-time.After(during):
			case <-ctx.Done():
				return ctx.Err()
			}
			count = trips.Count() - before
		}
		return nil
	})
	return count, err
}
