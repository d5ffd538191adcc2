package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

const (
	orders, events = "orders", "invoices" // topics
	role           = "shop"
	services       = 2
)

// shop is a database and a broker of a scene's own, with the services that use them.
type shop struct {
	settings
	postgres *trouble.Postgres
	server   *trouble.Broker
	broker   string

	watch *pgxpool.Pool // as who looks after the database, whichever server writes
	store *postgres.Store

	next        atomic.Int64 // order
	restarts    atomic.Int64 // of services that have ended
	endOrders   func()
	endServices func()
}

func openShop(ctx context.Context, one scene, settings settings) (s *shop, err error) {
	s = &shop{settings: settings, broker: one.broker, endOrders: func() {}, endServices: func() {}}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	if err := s.openPostgres(ctx, one.replica); err != nil {
		return s, fmt.Errorf("open Postgres: %w", err)
	}
	if s.server, err = trouble.StartBroker(ctx, one.broker); err != nil {
		return s, err
	}
	broker, err := s.connect(ctx)
	if err != nil {
		return s, err
	}
	defer broker.Close()
	for _, topic := range []string{orders, events} {
		if err := broker.Make(ctx, topic); err != nil {
			return s, fmt.Errorf("make topic: %w", err)
		}
	}
	s.endServices = during(ctx, services, s.serve)
	s.endOrders = during(ctx, 1, s.order)
	return s, nil
}

// during does something until end is called, which waits for its end.
func during(ctx context.Context, times int, do func(ctx context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	for range times {
		running.Go(func() { do(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (s *shop) openPostgres(ctx context.Context, replicated bool) (err error) {
	if s.postgres, err = trouble.StartPostgres(ctx, role, replicated, map[string]string{"max_connections": "80"}); err != nil {
		return err
	}
	if s.watch, err = s.postgres.Owner().Pool(ctx, 0); err != nil {
		return err
	}
	for _, sql := range []string{
		`CREATE TABLE invoice (number bigint NOT NULL)`, `CREATE INDEX ON invoice (number)`,
		`GRANT SELECT, INSERT ON invoice TO ` + role,
	} {
		if _, err := s.watch.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	s.store, err = postgres.New(s.watch, postgres.Config{})
	return err
}

func (s *shop) connect(ctx context.Context) (brokers.Broker, error) {
	return brokers.Open(ctx, s.broker, s.server.Owner)
}

// every is how often orders come, a few at once.
const every = 50 * time.Millisecond

// order sends orders until ctx ends. When one could not be sent for certain, it is sent again, as producers do; and
// some are sent once more much later.
func (s *shop) order(ctx context.Context) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	var broker brokers.Broker
	defer func() {
		if broker != nil {
			broker.Close()
		}
	}()
	var all []brokers.Message
	for ctx.Err() == nil {
		if broker == nil {
			broker, _ = s.connect(ctx) // it is tried again
		}
		if len(all) == 0 {
			all = s.newOrders()
		}
		sending, cancel := context.WithTimeout(ctx, 2*time.Second)
		switch {
		case broker == nil:
		case broker.Publish(sending, orders, all...) == nil:
			s.next.Add(int64(len(all) - repeated))
			all = nil
		default:
			broker.Close()
			broker = nil
		}
		cancel()
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// repeated is how many orders of each time have come before.
const repeated = 1

func (s *shop) newOrders() (all []brokers.Message) {
	first, count := s.next.Load(), int64(float64(s.Rate)*every.Seconds())
	for number := first; number < first+count; number++ {
		all = append(all, newOrder(number))
	}
	return append(all, newOrder(first/2))
}

func newOrder(number int64) brokers.Message {
	id := fmt.Sprint(number)
	return brokers.Message{Key: id, Headers: map[string]string{"order_id": id}, Payload: []byte(`{}`)}
}

// ordered is the number of the first order that is not sent yet.
func (s *shop) ordered() int { return int(s.next.Load()) }

// close ends everything. What has ended before stays so.
func (s *shop) close() (err error) {
	s.endOrders()
	s.endServices()
	if s.watch != nil {
		s.watch.Close()
	}
	if s.postgres != nil {
		s.postgres.Close()
	}
	if s.server != nil {
		err = s.server.Close()
	}
	return err
}
