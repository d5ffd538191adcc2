//go:build failpoint

package crash_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
)

// seller is a worker that sells: it works on the saga's instances, and relays their commands to the
// services, which are in the same process.
type seller struct {
	payment
	tables
	store  storage
	client *http.Client
}

// pollMax is the longest time between two looks at the database.
const pollMax = 20 * time.Millisecond

// sell starts an instance for each order, and ends when they have ended or are parked.
func (s seller) sell(ctx context.Context) error {
	checkout, err := s.checkout()
	if err != nil {
		return err
	}
	runner, err := saga.NewRunner(s.store, saga.RunnerConfig{PollMax: pollMax, Concurrency: 4}, checkout)
	if err != nil {
		return err
	}
	services, err := s.services(runner)
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(s.store, services, outbox.RelayConfig{
		PollMax: pollMax, RetryMin: pollMax, RetryMax: pollMax, MaxAttempts: 1000,
		LeaseFor: 2 * time.Second, // another relay looks every third of it for what a dead one has left
	})
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return runner.Run(ctx) })
	running.Go(func() error { return relay.Run(ctx) })
	running.Go(func() error {
		defer stop()
		for _, order := range s.Orders {
			if _, err := checkout.Start(ctx, intent(order), purchase{Order: order}); err != nil {
				return err
			}
		}
		return s.settle(ctx, checkout)
	})
	return running.Wait()
}

func intent(order string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: order} }

// settle waits until each instance has ended or is parked, and nothing is on its way that could
// change that.
func (s seller) settle(ctx context.Context, checkout *saga.Saga[purchase]) error {
	for quiet, again := false, time.Tick(pollMax); ; {
		for _, order := range s.Orders {
			found, err := checkout.Wait(ctx, intent(order))
			if err != nil {
				return fmt.Errorf("%w: %s stands at %s, step %q: %s", err, order, found.Status, found.Step, found.Reason)
			}
		}
		if quiet {
			return nil
		}
		var err error
		if quiet, err = s.quiet(ctx); err != nil {
			return err
		}
		if !quiet {
			<-again
		}
	}
}

// quiet reports whether the outbox is empty.
func (s seller) quiet(ctx context.Context) (bool, error) {
	state, err := s.store.State(ctx)
	switch {
	case err != nil:
		return false, err
	case state.Dead > 0:
		return false, errors.New("the outbox has dead messages")
	}
	left := state.Parked + state.Delayed
	for _, bucket := range state.Buckets {
		left += int64(bucket.Oldest)
	}
	return left == 0, nil
}
