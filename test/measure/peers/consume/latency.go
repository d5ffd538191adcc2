package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// warmUp is how many messages go ahead, so that connections are open and statements planned.
const warmUp = 20

// latency prints how long a message takes from its producer to its commit when there is no other. The kinds
// wait side by side, and get messages by turns.
func (b *bench) latency(ctx context.Context, chosen []kind, messages int, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("latencies take more than %v", patience))
	defer cancel()
	pool, err := b.newTables(ctx, 0)
	if err != nil {
		return err
	}
	defer pool.Close()
	router, err := message.NewRouter(message.RouterConfig{}, bed.Quiet)
	if err != nil {
		return err
	}
	committed := make(chan struct{}, 1)
	waiting := make([]*turn, len(chosen))
	for i, k := range chosen {
		topic, err := b.NewTopic(ctx, b.partitions)
		if err != nil {
			return err
		}
		waiting[i] = &turn{bench: b, pool: pool, schema: schema, workers: b.partitions, topic: topic, group: b.NewGroup(), committed: func() { committed <- struct{}{} }}
		if err := k.add(waiting[i], router); err != nil {
			return err
		}
	}
	var running errgroup.Group
	running.Go(func() error { return router.Run(ctx) })
	defer func() { err = errors.Join(err, router.Close(), running.Wait()) }()
	took := make([][]time.Duration, len(chosen))
	for n := range warmUp + messages {
		for i, t := range waiting {
			began := time.Now()
			if err := b.Produce(ctx, b.newOrder(t.topic, n%b.partitions, fmt.Sprintf("%s-%d", t.group, n))); err != nil {
				return err
			}
			select {
			case <-committed:
			case <-ctx.Done():
				return fmt.Errorf("%s: %w", chosen[i].name, context.Cause(ctx))
			}
			if n >= warmUp {
				took[i] = append(took[i], time.Since(began))
			}
		}
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\nidle, from the producer to COMMIT\tp50\tp99\t")
	for i, k := range chosen {
		slices.Sort(took[i])
		fmt.Fprintf(table, "%s\t%v\t%v\t\n", k.name, took[i][messages/2].Round(10*time.Microsecond), took[i][messages*99/100].Round(10*time.Microsecond))
	}
	return table.Flush()
}
