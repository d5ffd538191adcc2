package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
)

// retriesAtOnce is the default of Defer.Concurrency.
const retriesAtOnce = 4

// nowhere is a sink that lets a service behind a loop have a relay.
type nowhere struct{}

func (nowhere) Publish(_ context.Context, page outbox.Page) []error {
	return make([]error, len(page.Messages))
}

// deliverOrder gives each order an ordering key of its own.
func deliverOrder(ctx context.Context, feed *loop.Broker, number int) error {
	return feed.Deliver(ctx, billing, consumer.Delivery{OrderingKey: orderID(number), Payload: orderJSON(number), Sent: time.Now()})
}

func liveDeliveries(ctx context.Context, t *turn) error {
	feed := &loop.Broker{Horizon: horizon, Sink: nowhere{}}
	s := t.newService(feed)
	oncebox.Handle(s, billing, "orders", bill)
	s.Configure(func(c *oncebox.Settings) { c.OnEvent = t.addClaim })
	return t.auditInvoices(ctx, serve(ctx, s, func(ctx context.Context) error {
		return forEach(ctx, 0, t.total, retriesAtOnce, func(ctx context.Context, number int) error { return deliverOrder(ctx, feed, number) })
	}))
}

func redrive(ctx context.Context, t *turn) error {
	return t.clearBacklog(ctx, dedup.Permanent(errors.New("wrong rates")), "dead", "redrive", "--rate", "10000")
}

func drain(ctx context.Context, t *turn) error {
	return t.clearBacklog(ctx, dedup.RetryAfter(dedup.NotNow(errors.New("quota")), time.Hour), "deferred", "retry")
}

// clearBacklog has all orders fail, and times them after an operator's command. Orders with negative numbers succeed in between
// without an effect, so that the consumer does not brake.
func (t *turn) clearBacklog(ctx context.Context, failure error, command ...string) error {
	var isMended atomic.Bool
	feed := &loop.Broker{Horizon: horizon, Sink: nowhere{}}
	s := t.newService(feed)
	oncebox.Handle(s, billing, "orders", func(ctx context.Context, tx pgx.Tx, placed order) error {
		switch {
		case strings.Contains(placed.ID, "-"):
			return nil
		case isMended.Load():
			return bill(ctx, tx, placed)
		}
		return failure
	})
	s.Configure(func(c *oncebox.Settings) {
		c.OnEvent = func(ctx context.Context, event consumer.Event) {
			if isMended.Load() {
				t.addClaim(ctx, event)
			}
		}
	})
	return t.auditInvoices(ctx, serve(ctx, s, func(ctx context.Context) error {
		err := forEach(ctx, 0, t.total, 8, func(ctx context.Context, number int) error {
			if err := deliverOrder(ctx, feed, number); err != nil || number%4 != 0 {
				return err
			}
			return deliverOrder(ctx, feed, -1-number)
		})
		if err != nil {
			return err
		}
		if _, err := t.pool.Exec(ctx, `ANALYZE`); err != nil {
			return err
		}
		isMended.Store(true)
		operator := exec.CommandContext(ctx, t.command, append(command, "--consumer", billing, "--why", "benchmark")...)
		operator.Env = append(os.Environ(), "ONCEBOX_POSTGRES_DSN="+t.dsn)
		if printed, err := operator.CombinedOutput(); err != nil {
			return fmt.Errorf("oncebox %s: %w\n%s", strings.Join(command, " "), err, printed)
		}
		return t.awaitAll(ctx)
	}))
}
