package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
)

const (
	instances = 3
	timeout   = 10 * time.Second
	killEvery = 20 // calls
	// tendEvery stands for the schedule of a minute.
	tendEvery = 3 * time.Second
	// patience is how long the queue may stand still.
	patience = 2 * time.Minute
)

// fleet is the instances of the function.
type fleet struct {
	*account
	program       string
	batch         int
	logs          io.Writer
	calls, killed atomic.Int64
}

// run returns when the queue and the outbox are empty.
func (f *fleet) run(ctx context.Context, out io.Writer) error {
	all, ctx := errgroup.WithContext(ctx)
	var done atomic.Bool
	for range instances {
		all.Go(func() error { return f.consume(ctx, &done) })
	}
	all.Go(func() error { defer done.Store(true); return f.tend(ctx, out) })
	return all.Wait()
}

func (f *fleet) instance() *lambdatest.Instance {
	return &lambdatest.Instance{Program: f.program, Env: f.env, Timeout: timeout, Log: f.logs}
}

// consume feeds one instance, and now and then kills it at a random moment of a call.
func (f *fleet) consume(ctx context.Context, done *atomic.Bool) (err error) {
	one, last := f.instance(), time.Duration(0)
	defer one.Close()
	invoke := func(ctx context.Context, event []byte) ([]byte, error) {
		ctx, kill := context.WithCancel(ctx)
		defer kill()
		if f.calls.Add(1) > f.killed.Load()*killEvery && last > 0 {
			defer time.AfterFunc(rand.N(last), kill).Stop()
		}
		defer func(began time.Time) { last = time.Since(began) }(time.Now())
		return one.Invoke(ctx, event)
	}
	for err == nil && !done.Load() {
		_, err = lambdatest.Mapping{Queue: f.orders, BatchSize: f.batch, ReportBatchItemFailures: true}.Poll(ctx, invoke)
		err = f.tolerate(err)
	}
	return err
}

// tolerate counts kills, and drops the errors after which Lambda calls again.
func (f *fleet) tolerate(err error) error {
	if errors.Is(err, lambdatest.ErrKilled) {
		f.killed.Add(1)
	} else if !errors.Is(err, lambdatest.ErrFailed) {
		return err
	}
	return nil
}

// tend reports the progress. Once the queue is empty, it makes scheduled calls, for the events that killed instances have left.
func (f *fleet) tend(ctx context.Context, out io.Writer) error {
	one := f.instance()
	defer one.Close()
	for before, moved := 0, time.Now(); deadline.Sleep(ctx, tendEvery); {
		switch left, err := f.orders.Len(ctx); {
		case err != nil:
			return err
		case time.Since(moved) > patience:
			return errors.New("the function makes no progress; --log shows why")
		case left == 0:
			_, failed := one.Invoke(ctx, []byte(`{"Records": []}`))
			outbox, err := f.st.State(ctx)
			if err = errors.Join(f.tolerate(failed), err); err != nil || outbox.Oldest() == 0 && outbox.Parked == 0 {
				return err
			}
		case left != before:
			before, moved = left, time.Now()
			_, _ = fmt.Fprintf(out, "%d messages are left\n", left)
		}
	}
	return ctx.Err()
}
