package main

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox"
)

// runDuring keeps run going until work has returned. The failure of either ends the other.
func runDuring(ctx context.Context, run, work func(context.Context) error) error {
	both, ctx := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(ctx)
	defer stop()
	both.Go(func() error { return run(running) })
	both.Go(func() error {
		err := work(ctx)
		if err == nil {
			stop()
		}
		return err
	})
	return both.Wait()
}

// serve starts a service, and stops it when work has returned. The work begins once the service is up.
func serve[Tx any](ctx context.Context, s *oncebox.Service[Tx], work func(context.Context) error) error {
	started := make(chan struct{})
	s.Go(func(ctx context.Context) error {
		close(started)
		<-ctx.Done()
		return nil
	})
	return runDuring(ctx, s.Run, func(ctx context.Context) error {
		select {
		case <-started:
			return work(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// forEach shares the numbers from first up to end among workers.
func forEach(ctx context.Context, first, end, workers int, do func(ctx context.Context, number int) error) error {
	var taken atomic.Int64
	next := func() int { return first + int(taken.Add(1)) - 1 }
	all, ctx := errgroup.WithContext(ctx)
	for range workers {
		all.Go(func() error {
			for number := next(); number < end; number = next() {
				if err := do(ctx, number); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return all.Wait()
}
