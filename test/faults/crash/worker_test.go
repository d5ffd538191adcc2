//go:build failpoint

package crash_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// workerVariable holds a worker's job.
const workerVariable = "ONCEBOX_CRASH_WORKER"

// job is what a worker is told.
type job struct {
	site
	Broker, Topic string
	Batch         int
	Queue         bool // the table of Postgres is one
}

// A message with this payload fails its first run for a transient reason.
const failsFirst = "fails first"

// A message with this payload fails for good.
const failsForGood = "fails for good"

// work consumes the topic until the process is killed.
func work(ctx context.Context) error {
	var told job
	if err := json.Unmarshal([]byte(os.Getenv(workerVariable)), &told); err != nil {
		return err
	}
	st, in, err := told.open(ctx)
	if err != nil {
		return err
	}
	timeout := back / 2
	if told.onMongoDB() { // many workers run at once there, and a slow one must not count as failed
		timeout = 30 * time.Second
	}
	billing, err := consumer.New(st, consumer.Config{
		Name:           told.name("billing"),
		Key:            consumer.Metadata("order_id"),
		HandlerTimeout: timeout,
		NackDelay:      10 * time.Millisecond,
		BusyHold:       back,
	})
	if err != nil {
		return err
	}
	broker, err := brokers.Open(ctx, told.Broker, brokers.Environment())
	if err != nil {
		return err
	}
	if told.Queue {
		pool, err := pgxpool.New(ctx, told.DSN)
		if err != nil {
			return err
		}
		defer pool.Close()
		broker = queue{broker, pool}
	}
	sub, err := broker.Subscriber(told.Topic, brokers.Reading{Concurrency: 4, Batch: told.Batch, Back: back, NackDelay: 10 * time.Millisecond})
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("billing", told.Topic, sub, handler(in)).AddMiddleware(billing.Middleware)
	return router.Run(ctx)
}

// handler writes one effect for each order.
func handler(in tables) message.NoPublishHandlerFunc {
	return func(msg *message.Message) error {
		ctx, order := msg.Context(), msg.Metadata.Get("order_id")
		if err := in.note(ctx, order); err != nil {
			return fmt.Errorf("insert effect: %w", err)
		}
		failpoint.Hit(failpoint.Written)
		switch string(msg.Payload) {
		case failsForGood:
			return dedup.Permanent(errors.New("this order can't be billed"))
		case failsFirst:
			failed, err := in.hasFailed(ctx)
			if err != nil {
				return err
			}
			if !failed {
				return errors.New("not yet")
			}
		}
		return nil
	}
}
