package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// steadyRate is in orders a second.
const steadyRate = 300

// stream is the README's service on Kafka, with a producer and a reader of events.
type stream struct {
	*turn
	client  *kgo.Client
	handled sync.Map // when each order was
	sent    int
}

// steady sends so many orders to warm up, and as many again, at a fixed rate. It prints what each costs, and how late its event is.
func (b *bench) steady(ctx context.Context, out io.Writer, orders int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience+2*time.Duration(orders)*time.Second/steadyRate)
	defer cancel()
	s := &stream{turn: &turn{bench: b, schema: schema, workers: b.partitions, group: b.NewGroup(), committed: func() {}}}
	if s.pool, err = b.newTables(ctx, 0); err != nil {
		return err
	}
	defer s.pool.Close()
	events, err := b.NewTopic(ctx, b.partitions)
	if err == nil {
		s.topic, err = b.NewTopic(ctx, b.partitions)
	}
	if err == nil {
		s.client, err = kgo.NewClient(kgo.SeedBrokers(b.Brokers...), kgo.ConsumeTopics(events), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerLinger(0))
	}
	if err != nil {
		return err
	}
	defer s.client.Close()
	var dialed atomic.Int64
	counting := kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		dialed.Add(1)
		return new(net.Dialer).DialContext(ctx, network, host)
	})
	ctx, stop, err := s.start(ctx, kind{add: func(t *turn, _ *message.Router) error {
		on := kafka.Broker{Addresses: strings.Join(b.Brokers, ","), Options: []kgo.Opt{counting}}
		t.run = t.readme(on, events, relaying{}, func(o order) { s.handled.Store(o.ID, time.Now()) }).Run
		return nil
	}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if _, err := s.send(ctx, 1); err != nil {
		return err
	}
	first := dialed.Load()
	if _, err := s.send(ctx, orders); err != nil {
		return err
	}
	before, err := s.transactions(ctx)
	if err != nil {
		return err
	}
	began := b.Now()
	late, err := s.send(ctx, orders)
	if err != nil {
		return err
	}
	var cost figures
	cost.add(orders, began, b.Now())
	after, err := s.transactions(ctx)
	if err != nil {
		return err
	}
	lost, doubled, err := s.books(ctx, s.sent)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, `A steady stream on Kafka. Times are from the handler to the event's reader. CPU time here includes producer and reader.
Connections are those that the service has opened until its first event was read, and in all.
STEADY rate=%d transactions=%.2f cpu_us=%d postgres_us=%d p50_ms=%d p99_ms=%d connections=%d,%d lost=%d doubled=%d

`, steadyRate, float64(after-before)/float64(orders), cost.client.Microseconds()/int64(orders), cost.database.Microseconds()/int64(orders),
		bed.Median(late, func(one time.Duration) time.Duration { return one }).Milliseconds(), slices.Sorted(slices.Values(late))[orders*99/100].Milliseconds(),
		first, dialed.Load(), lost, doubled)
	return err
}

// transactions returns a count of those that have written.
func (s *stream) transactions(ctx context.Context) (count int64, err error) {
	err = s.Admin.QueryRow(ctx, `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint`).Scan(&count)
	return count, err
}

// send returns how late each event is read. One that is read twice is an error.
func (s *stream) send(ctx context.Context, count int) (late []time.Duration, err error) {
	go func(first int, began time.Time) {
		for i := 0; i < count && deadline.Sleep(ctx, time.Until(began.Add(time.Duration(i)*time.Second/steadyRate))); i++ {
			record := s.newOrder(s.topic, 0, fmt.Sprint("order-", first+i))
			record.Key = record.Headers[0].Value
			s.client.Produce(ctx, record, nil)
		}
	}(s.sent, time.Now())
	for s.sent += count; len(late) < count; {
		fetched := s.client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return nil, errors.Join(err, context.Cause(ctx))
		}
		for record := range fetched.RecordsAll() {
			stored, _ := s.handled.LoadAndDelete(string(record.Key))
			at, has := stored.(time.Time)
			if !has {
				return nil, fmt.Errorf("the event of %s is doubled", record.Key)
			}
			late = append(late, time.Since(at))
		}
	}
	return late, nil
}
