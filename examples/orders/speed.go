package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/brokers"
)

const (
	// timedFor is how long each variant is timed, unless it finishes earlier.
	timedFor = 600 * time.Millisecond
	// untimed is the number of warm-up messages, during which connections are opened.
	untimed = 200
	// atOnce is how many messages, or batches, are in flight, where the broker lets one have several.
	atOnce = 8
	// together is how many messages may share a transaction.
	together = 100
	// headerNumber holds the number of an order's invoice.
	headerNumber = "number"
)

// way is a variant of handling messages, each of which writes an invoice.
type way struct {
	name     string
	messages int
	batch    int
	add      func(t *timing, router *message.Router, sub message.Subscriber) error
}

var ways = []way{
	{"plain", 2000, 1, (*timing).addPlain},
	{"oncebox", 2000, 1, (*timing).addClaimed},
	{"batch", 4000, together, (*timing).addClaimed},
}

// addSpeed adds the throughput without kills to the results. On an error, it prints it and leaves the results
// unchanged.
func addSpeed(ctx context.Context, at brokers.Addresses, s settings, all []books) {
	ctx, cancel := context.WithTimeout(ctx, s.Measure)
	defer cancel()
	rates, err := measure(ctx, at, s.Broker)
	if err != nil {
		fmt.Fprintln(os.Stderr, "messages a second are not known:", err)
		return
	}
	for i := range all {
		switch all[i].Consumer {
		case columnPlain:
			all[i].PerSecond = rates["plain"]
		case columnOncebox:
			all[i].PerSecond, all[i].PerSecondInBatches = rates["oncebox"], rates["batch"]
		}
	}
}

// measure returns the messages a second of each way.
func measure(ctx context.Context, at brokers.Addresses, name string) (rates map[string]int, err error) {
	config, err := pgxpool.ParseConfig(at.Postgres)
	if err != nil {
		return nil, errors.New("the address of Postgres can't be read") // the error may show a password
	}
	config.MaxConns = 2 * atOnce
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	broker, err := openBroker(ctx, name, at)
	if err != nil {
		return nil, err
	}
	defer broker.Close()
	schema := fmt.Sprintf("orders_speed_%d", time.Now().UnixNano())
	defer func() {
		_, dropErr := pool.Exec(context.WithoutCancel(ctx), `DROP SCHEMA IF EXISTS `+schema+` CASCADE`)
		err = errors.Join(err, dropErr)
	}()
	making, makingCtx := errgroup.WithContext(ctx)
	making.Go(func() error { return prepare(makingCtx, pool, schema) })
	all := make([]*timing, len(ways))
	for i, one := range ways {
		t := &timing{way: one, pool: pool, schema: schema, topic: schema + "_" + one.name, account: i, begun: make(chan struct{}), through: make(chan struct{})}
		all[i] = t
		if err := broker.Make(ctx, t.topic); err != nil {
			return nil, errors.Join(fmt.Errorf("make topic: %w", err), making.Wait())
		}
		defer func() { err = errors.Join(err, broker.Remove(context.WithoutCancel(ctx), t.topic)) }()
		making.Go(func() error { return t.publish(makingCtx, broker) })
	}
	if err := making.Wait(); err != nil {
		return nil, err
	}
	rates = make(map[string]int)
	for _, t := range all {
		if rates[t.name], err = t.measure(ctx, broker); err != nil {
			return nil, fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return rates, nil
}

// timing is one way while it is measured.
type timing struct {
	way
	pool    *pgxpool.Pool
	schema  string
	topic   string
	account int // has the invoices of this way

	mu             sync.Mutex // guards the rest
	done           int
	first, last    time.Time
	begun, through chan struct{} // closed when the time begins, and when all are done
}

func (t *timing) measure(ctx context.Context, broker brokers.Broker) (rate int, err error) {
	sub, err := broker.Subscriber(t.topic, brokers.Reading{Concurrency: atOnce, Batch: t.batch, Back: 10 * time.Second, Logger: watermill.NopLogger{}})
	if err != nil {
		return 0, fmt.Errorf("subscribe: %w", err)
	}
	defer sub.Close()
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return 0, err
	}
	if err := t.add(t, router, sub); err != nil {
		return 0, err
	}
	var running errgroup.Group
	running.Go(func() error { return router.Run(ctx) })
	err = errors.Join(t.wait(ctx), router.Close(), running.Wait())
	if rate = t.rate(); rate == 0 && err == nil {
		err = errors.New("too few messages took effect")
	}
	return rate, err
}

// publish sends the orders, by several at once since some brokers take one after another.
func (t *timing) publish(ctx context.Context, to brokers.Broker) error {
	publishers, ctx := errgroup.WithContext(ctx)
	for part := range atOnce {
		var orders []brokers.Message
		for number := part; number < t.messages; number += atOnce {
			id := fmt.Sprint(t.name, "-", number)
			orders = append(orders, brokers.Message{Key: id, Headers: map[string]string{headerOrder: id, headerNumber: strconv.Itoa(number)}})
		}
		publishers.Go(func() error { return to.Publish(ctx, t.topic, orders...) })
	}
	if err := publishers.Wait(); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	return nil
}

// wait waits until the time is over, or all are done.
func (t *timing) wait(ctx context.Context) error {
	select {
	case <-t.begun:
	case <-ctx.Done():
		return fmt.Errorf("it took too long to begin: %w", ctx.Err())
	}
	select {
	case <-t.through:
	case <-time.After(timedFor):
	case <-ctx.Done():
	}
	return nil
}

// count counts a message whose effect is committed.
func (t *timing) count() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done++
	t.last = time.Now()
	switch t.done {
	case untimed:
		t.first = t.last
		close(t.begun)
	case t.messages:
		close(t.through)
	}
}

// rate returns messages per second, to two significant digits.
func (t *timing) rate() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done <= untimed {
		return 0
	}
	rate := float64(t.done-untimed) / t.last.Sub(t.first).Seconds()
	unit := math.Pow10(max(0, int(math.Log10(rate))-1))
	return int(math.Round(rate/unit) * unit)
}

// addPlain adds a handler without protection: BEGIN, INSERT, COMMIT.
func (t *timing) addPlain(router *message.Router, sub message.Subscriber) error {
	router.AddConsumerHandler("billing", t.topic, sub, func(msg *message.Message) error {
		err := pgx.BeginFunc(msg.Context(), t.pool, func(tx pgx.Tx) error { return t.bill(msg, tx) })
		if err == nil {
			t.count()
		}
		return err
	})
	return nil
}

// addClaimed adds the same in the transaction of the claim.
func (t *timing) addClaimed(router *message.Router, sub message.Subscriber) error {
	st, err := postgres.New(t.pool, postgres.Config{Schema: t.schema})
	if err != nil {
		return err
	}
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.Metadata(headerOrder),
		OnEvent: func(_ context.Context, event consumer.Event) {
			if event.Kind == consumer.EventClaimed {
				t.count()
			}
		},
	})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("billing", t.topic, sub, func(msg *message.Message) error {
		tx, err := postgres.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		return t.bill(msg, tx)
	}).AddMiddleware(billing.Middleware)
	return nil
}

// bill writes an invoice. It leaves the balance out, for which messages would wait for one another.
func (t *timing) bill(msg *message.Message, tx pgx.Tx) error {
	number, err := strconv.Atoi(msg.Metadata.Get(headerNumber))
	if err != nil {
		return fmt.Errorf("read order: %w", err)
	}
	_, err = tx.Exec(msg.Context(), `INSERT INTO `+t.schema+`.invoice (account, number, order_id, cents) VALUES ($1, $2, $3, $4)`,
		t.account, number, msg.Metadata.Get(headerOrder), 100)
	return err
}
