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
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const (
	// timedFor is how long each variant is timed, unless it finishes earlier.
	timedFor = 600 * time.Millisecond
	// timedOnMongoDB is longer, so that it spans several rounds of batches.
	timedOnMongoDB = 3 * time.Second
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
	rates, err := measure(ctx, at, s)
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
func measure(ctx context.Context, at brokers.Addresses, s settings) (rates map[string]int, err error) {
	name := fmt.Sprintf("orders_speed_%d", time.Now().UnixNano())
	db, err := openDatabase(ctx, at, s, name, 2*atOnce)
	if err != nil {
		return nil, err
	}
	defer db.close()
	broker, err := brokers.Open(ctx, s.Broker, at)
	if err != nil {
		return nil, err
	}
	defer broker.Close()
	defer func() { err = errors.Join(err, db.drop(context.WithoutCancel(ctx))) }()
	making, makingCtx := errgroup.WithContext(ctx)
	making.Go(func() error { return db.prepare(makingCtx) })
	all := make([]*timing, len(ways))
	for i, one := range ways {
		t := &timing{way: one, settings: s, db: db, topic: name + "_" + one.name, account: i, begun: make(chan struct{}), through: make(chan struct{})}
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
	settings settings
	db       database
	topic    string
	account  int // has the invoices of this way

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
	length := timedFor
	if t.settings.onMongoDB() {
		length = timedOnMongoDB
	}
	select {
	case <-t.through:
	case <-time.After(length):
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

// addPlain adds a handler without protection: BEGIN, INSERT, COMMIT, or on MongoDB one insert.
func (t *timing) addPlain(router *message.Router, sub message.Subscriber) error {
	router.AddConsumerHandler("billing", t.topic, sub, func(msg *message.Message) error {
		err := t.db.unclaimed(msg.Context(), func(l ledger) error { return t.bill(msg, l) })
		if err == nil {
			t.count()
		}
		return err
	})
	return nil
}

// addClaimed adds the same in the transaction of the claim.
func (t *timing) addClaimed(router *message.Router, sub message.Subscriber) error {
	key := consumer.Metadata(headerOrder)
	if t.settings.Store == storeSharded {
		key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			return dedup.Key{Scope: tenantOf(t.account), ID: msg.Metadata.Get(headerOrder)}, nil
		})
	}
	billing, err := consumer.New(t.db.store(), consumer.Config{
		Name: "billing", Key: key,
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
		l, err := t.db.claimed(msg.Context())
		if err != nil {
			return err
		}
		return t.bill(msg, l)
	}).AddMiddleware(billing.Middleware)
	return nil
}

// bill writes an invoice. It leaves the balance out, for which messages would wait for one another.
func (t *timing) bill(msg *message.Message, l ledger) error {
	number, err := strconv.Atoi(msg.Metadata.Get(headerNumber))
	if err != nil {
		return fmt.Errorf("read order: %w", err)
	}
	return l.addInvoice(msg.Context(), InvoiceIssued{Order: msg.Metadata.Get(headerOrder), Account: t.account, Number: int64(number), Cents: 100})
}
