package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// The columns, in the order of the table. The last must balance.
var columns = []string{columnPlain, columnDeduplicator, columnOncebox}

const (
	columnPlain        = "plain"
	columnDeduplicator = "deduplicator"
	columnOncebox      = "oncebox"
)

// patience is the timeout of one column.
const patience = 10 * time.Minute

// nearlyAll is the share of acked messages at which the kills end. The last orders are the slow ones, which would be killed
// again and again.
const nearlyAll = 0.99

// killsInVain is how many kills may pass without an ack. Then they pause until the next ack: on a busy machine, no worker
// might live long enough for a slow order.
const killsInVain = 10

// runColumns runs the columns side by side, and returns their books in the order of the table.
func runColumns(ctx context.Context, at brokers.Addresses, s settings) ([]books, error) {
	all := make([]books, len(columns))
	var shown progress
	var preparing sync.WaitGroup
	preparing.Add(len(columns))
	running, ctx := errgroup.WithContext(ctx)
	for i, column := range columns {
		running.Go(func() (err error) {
			tell, prepared := shown.of(column), sync.OnceFunc(preparing.Done)
			defer prepared()
			if all[i], err = runColumn(ctx, at, s, column, tell, func() { prepared(); preparing.Wait() }); err != nil {
				return fmt.Errorf("column %s: %w", column, err)
			}
			tell("%d lost, %d doubled", all[i].Lost, all[i].Doubled)
			return nil
		})
	}
	err := shown.while(running.Wait)
	return all, err
}

// runColumn publishes the orders, lets the workers loose on them together with those of the other columns, and checks the
// results when every message is acked. It leaves nothing behind.
func runColumn(ctx context.Context, at brokers.Addresses, s settings, column string, tell teller, awaitOthers func()) (_ books, err error) {
	tell("making tables")
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	name := fmt.Sprintf("orders_%s_%d", column, time.Now().UnixNano())
	sweeps := s.Broker == brokers.SQL && column == columnOncebox
	if sweeps {
		var drop func() error
		if at.Postgres, drop, err = createDatabase(ctx, at.Postgres, name); err != nil {
			return books{}, err
		}
		defer func() { err = errors.Join(err, drop()) }()
	}
	db, err := openDatabase(ctx, at, s, name, 0)
	if err != nil {
		return books{}, err
	}
	defer db.close()
	defer func() { err = errors.Join(err, db.drop(context.WithoutCancel(ctx))) }()
	if err := db.prepare(ctx); err != nil {
		return books{}, err
	}
	broker, err := brokers.Open(ctx, s.Broker, at)
	if err != nil {
		return books{}, err
	}
	defer broker.Close()
	told := assignment{Column: column, Database: name, Orders: name, Events: name + "_events", At: at, Settings: s}
	if s.Broker == brokers.SQS { // their order is checked
		told.Events = brokers.Topic(brokers.SQSFIFO, told.Events)
	}
	for _, topic := range []string{told.Orders, told.Events} {
		if err := broker.Make(ctx, topic); err != nil {
			return books{}, fmt.Errorf("make topic: %w", err)
		}
		defer func() { err = errors.Join(err, broker.Remove(context.WithoutCancel(ctx), topic)) }()
	}
	tell("publishing")
	if err := publish(ctx, broker, told.Orders, s); err != nil {
		return books{}, err
	}

	tell("waiting for the others")
	awaitOthers()

	crew := &crew{assignment: told}
	var findings []string
	err = crew.whileRunning(ctx, func(ctx context.Context) error {
		if err := crew.watch(ctx, broker, tell); err != nil {
			return err
		}
		if column != columnOncebox {
			return nil // they publish before they ack
		}
		if err := awaitDeferred(ctx, db.store(), tell); err != nil {
			return err
		}
		tell("relaying events")
		if err := awaitEvents(ctx, db.store()); err != nil {
			return err
		}
		if own, is := db.(*postgresDatabase); is && sweeps {
			if err := sweepStreams(ctx, own); err != nil {
				return err
			}
		}
		tell("asking the doctor")
		findings, err = examine(ctx, db)
		return err
	})
	if err != nil {
		return books{}, err
	}
	tell("counting")
	invoices, err := db.invoices(ctx)
	if err != nil {
		return books{}, fmt.Errorf("read invoices: %w", err)
	}
	b, err := doBooks(ctx, db, crew, invoices)
	if err == nil {
		b.Findings = findings
		b.Published, err = readBack(ctx, broker, told.Events, invoices)
	}
	return b, err
}

// whileRunning keeps the crew going until wait returns.
func (c *crew) whileRunning(ctx context.Context, wait func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer stop() // without a crew, the wait is in vain
		ended <- c.run(ctx)
	}()
	err := wait(ctx)
	stop()
	return errors.Join(err, <-ended)
}

// awaitDeferred waits for the orders that were acked after a failure, and are retried from the database.
func awaitDeferred(ctx context.Context, st store.DeferralReader, tell teller) error {
	for {
		all, err := st.Deferrals(ctx)
		var waiting int64
		for _, one := range all {
			waiting += one.Messages
		}
		if err == nil && waiting == 0 {
			return nil
		}
		tell("%d to retry", waiting)
		if waited := pretendToWork(ctx, 100*time.Millisecond); waited != nil {
			return fmt.Errorf("orders are still deferred: %w", errors.Join(waited, err))
		}
	}
}

// watch waits until every message is acked, and ends the kills shortly before.
func (c *crew) watch(ctx context.Context, broker brokers.Broker, tell teller) error {
	var acked int
	var killsByThen int64
	for {
		done, total, err := broker.Progress(ctx, c.assignment.Orders)
		if err == nil {
			kills := c.kills.Load() + c.relayKills.Load()
			tell("%d/%d acked, %d kills", max(0, done), total, kills)
			if done > acked {
				acked, killsByThen = done, kills
			}
			c.spared.Store(float64(acked) >= nearlyAll*float64(total) || kills-killsByThen >= killsInVain)
			if done >= total {
				return nil
			}
		}
		if waited := pretendToWork(ctx, 100*time.Millisecond); waited != nil {
			return fmt.Errorf("gave up: %d of %d messages are acked: %w", done, total, errors.Join(waited, err))
		}
	}
}
