package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/brokers"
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

// runColumn publishes the orders, lets the workers loose on them, and checks the results when
// every message is acked. It leaves nothing behind.
func runColumn(ctx context.Context, at brokers.Addresses, s settings, column string) (_ books, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	name := fmt.Sprintf("orders_%s_%d", column, time.Now().UnixNano())
	db, err := openDatabase(ctx, at, s, name, 0)
	if err != nil {
		return books{}, err
	}
	defer db.close()
	defer func() { err = errors.Join(err, db.drop(context.WithoutCancel(ctx))) }()
	if err := db.prepare(ctx); err != nil {
		return books{}, err
	}
	broker, err := openBroker(ctx, s.Broker, at)
	if err != nil {
		return books{}, err
	}
	defer broker.Close()
	told := assignment{Column: column, Database: name, Orders: name, Events: name + "_events", At: at, Settings: s}
	for _, topic := range []string{told.Orders, told.Events} {
		if err := broker.Make(ctx, topic); err != nil {
			return books{}, fmt.Errorf("make topic: %w", err)
		}
		defer func() { err = errors.Join(err, broker.Remove(context.WithoutCancel(ctx), topic)) }()
	}
	if err := publish(ctx, broker, told.Orders, s); err != nil {
		return books{}, err
	}

	crew := &crew{assignment: told}
	var findings []string
	err = crew.whileRunning(ctx, func(ctx context.Context) error {
		if err := watch(ctx, broker, told.Orders, newProgress(column)); err != nil {
			return err
		}
		if column != columnOncebox {
			return nil // they publish before they ack
		}
		if err := awaitDeferred(ctx, db.store()); err != nil {
			return err
		}
		if err := awaitEvents(ctx, db.store()); err != nil {
			return err
		}
		findings, err = examine(ctx, db)
		return err
	})
	if err != nil {
		return books{}, err
	}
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
	working, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- c.run(working) }()
	err := wait(ctx)
	stop()
	return errors.Join(err, <-ended)
}

// awaitDeferred waits for the orders that were acked after a failure, and are retried from the database.
func awaitDeferred(ctx context.Context, st store.DeferralReader) error {
	for {
		all, err := st.Deferrals(ctx)
		if err == nil && !slices.ContainsFunc(all, func(one store.Deferrals) bool { return one.Messages > 0 }) {
			return nil
		}
		if waited := pretendToWork(ctx, 100*time.Millisecond); waited != nil {
			return fmt.Errorf("orders are still deferred: %w", errors.Join(waited, err))
		}
	}
}

// watch waits until every message is acked.
func watch(ctx context.Context, broker brokers.Broker, topic string, bar progress) error {
	defer bar.end()
	for {
		done, total, err := broker.Progress(ctx, topic)
		if err == nil {
			bar.set(uint64(max(0, done)), uint64(total))
			if done >= total {
				return nil
			}
		}
		if waited := pretendToWork(ctx, 100*time.Millisecond); waited != nil {
			return fmt.Errorf("gave up: %d of %d messages are acked: %w", done, total, errors.Join(waited, err))
		}
	}
}
