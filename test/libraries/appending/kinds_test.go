package appending_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// errAgain makes a kind roll its transaction back, and run the body again for the same intent.
var errAgain = errors.New("again")

// kind is a kind of transaction.
type kind struct {
	name string
	// unit means that the store begins and commits it, for an intent.
	unit bool
	// given means that it is the user's, and in a context.
	given bool
	// run runs body until it returns nil, and commits then. name is new for each call.
	run func(ctx context.Context, c *cell, name string, body func(*tx) error) error
}

var kinds = []kind{
	{name: "job", unit: true, run: inJob},
	{name: "handler", unit: true, run: inHandler},
	{name: "batch", unit: true, run: inBatch},
	{name: "Settle", unit: true, run: inSettle},
	{name: "saga", unit: true, run: inSaga},
	{name: "WithTx", given: true, run: inOwn(sql.LevelDefault, true)},
	{name: "own", run: inOwn(sql.LevelDefault, false)},
	{name: "own, repeatable read", run: inOwn(sql.LevelRepeatableRead, false)},
	{name: "own, serializable", run: inOwn(sql.LevelSerializable, false)},
}

func repeated(try func() error) error {
	for {
		if err := try(); !errors.Is(err, errAgain) {
			return err
		}
	}
}

// carried runs body in the transaction of ctx.
func (c *cell) carried(ctx context.Context, body func(*tx) error) error {
	in, err := c.from(ctx, c.st)
	if err != nil {
		return err
	}
	return body(in)
}

func (c *cell) settled(ctx context.Context, body func(*tx) error) error {
	return consumer.Settle(ctx, func(ctx context.Context) error { return c.carried(ctx, body) })
}

func deliver(ctx context.Context, through message.HandlerMiddleware, handle func(context.Context) error) error {
	handler := through(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg.Context()) })
	return repeated(func() error {
		_, err := handler(message.NewMessageWithContext(ctx, "order", nil))
		return err
	})
}

func consuming(name string) consumer.Config {
	return consumer.Config{Name: name, Key: consumer.MessageUUID(), NackDelay: -1, Logger: quiet}
}

func inHandler(ctx context.Context, c *cell, name string, body func(*tx) error) error {
	billing, err := consumer.New(c.st, consuming(name))
	if err != nil {
		return err
	}
	return deliver(ctx, billing.Middleware, func(ctx context.Context) error { return c.carried(ctx, body) })
}

func inSettle(ctx context.Context, c *cell, name string, body func(*tx) error) error {
	paying, err := consumer.NewLeased(c.st, consumer.LeasedConfig{Config: consuming(name), Recovery: consumer.SafeToRepeat(time.Hour)})
	if err != nil {
		return err
	}
	return deliver(ctx, paying.Middleware, func(ctx context.Context) error { return c.settled(ctx, body) })
}

// inBatch runs body as the second of three handlers. The others append messages too.
func inBatch(ctx context.Context, c *cell, name string, body func(*tx) error) error {
	claims := make([]store.Claim, 3)
	for i, key := range []string{"before", "order", "after"} {
		id, err := dedup.NewClaimID(name, dedup.Key{Scope: dedup.Global, ID: key})
		if err != nil {
			return err
		}
		claims[i] = store.Claim{ID: id, Consumer: store.Consumer{Name: name, Retention: time.Hour}}
	}
	neighbor := func(in *tx) error { return outbox.Append(in.ctx, in.to, outbox.Message{Topic: "neighbors"}) }
	return repeated(func() error {
		batch, _, err := c.st.BeginBatch(ctx, claims)
		if err != nil {
			return err
		}
		for i, handle := range []func(*tx) error{neighbor, body, neighbor} {
			if err = c.carried(batch.Context(ctx, i), handle); err == nil {
				_, err = batch.Done(i)
			}
			if err != nil {
				return errors.Join(err, batch.Rollback(ctx))
			}
		}
		return batch.Commit(ctx)
	})
}

// while runs a worker until wait returns.
func while(ctx context.Context, work, wait func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- work(ctx) }()
	err := wait(ctx)
	stop()
	return errors.Join(err, <-ended)
}

func inSaga(ctx context.Context, c *cell, name string, body func(*tx) error) error {
	step := saga.Local(func(ctx context.Context, _ *string) error {
		if err := c.carried(ctx, body); err != nil {
			return errors.Join(err, store.ErrUnavailable) // a failure that is counted changes the instance, and so the IDs
		}
		return nil
	})
	checkout, err := saga.New(c.st, saga.Definition[string]{
		Name: name, Steps: []saga.Step[string]{{Name: "step", Do: step}},
	})
	if err != nil {
		return err
	}
	runner, err := saga.NewRunner(c.st, saga.RunnerConfig{Concurrency: 1, PollMax: 50 * time.Millisecond, LookAgain: 10 * time.Millisecond, Logger: quiet}, checkout)
	if err != nil {
		return err
	}
	key := dedup.Key{Scope: dedup.Global, ID: "order"}
	if _, err := checkout.Start(ctx, key, ""); err != nil {
		return err
	}
	return while(ctx, runner.Run, func(ctx context.Context) error { _, err := checkout.Wait(ctx, key); return err })
}

// inJob runs body for the first time of a schedule only.
func inJob(ctx context.Context, c *cell, name string, body func(*tx) error) error {
	var first time.Time
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	job, err := jobs.New(c.st, jobs.Config{
		Name: name, Every: time.Second, Recovery: dedup.SafeToRepeat, ShutdownGrace: patience, Logger: quiet,
		Do: func(ctx context.Context, at time.Time) error {
			if !first.IsZero() && !at.Equal(first) {
				return nil
			}
			first = at
			return c.settled(ctx, func(in *tx) (err error) {
				if err = body(in); err == nil {
					finish() // Run waits for the commit
				}
				return err
			})
		},
	})
	if err != nil {
		return err
	}
	return while(ctx, job.Run, func(ctx context.Context) error {
		select {
		case <-done:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
}

func inOwn(level sql.IsolationLevel, given bool) func(context.Context, *cell, string, func(*tx) error) error {
	return func(ctx context.Context, c *cell, _ string, body func(*tx) error) error {
		return repeated(func() error {
			own, err := c.begin(ctx, c.st, level)
			if err != nil {
				return err
			}
			if given {
				err = c.carried(own.with(ctx), body)
			} else {
				err = body(own)
			}
			return errors.Join(err, own.end(err == nil))
		})
	}
}
