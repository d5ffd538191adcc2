package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

// kind is a way to work off a backlog: for each message a call that waits, and then a row.
type kind struct {
	key, name string
	// single gives it one partition.
	single bool
	// lanes is how many calls it makes at once; 0: one for each partition.
	lanes int
	start func(ctx context.Context, t *turn) (stop func() error, err error)
}

var kinds = []kind{
	{"plain12", "plain handler on watermill-kafka", false, 0, startPlain},
	{"leased12", "oncebox, leased, without lanes", false, 0, startLeased},
	{"lanes12", "oncebox, leased", false, 64, startLeased},
	{"wide", "oncebox, leased", false, 256, startLeased},
	{"grouped", "oncebox, leased, the row apart", false, 256, startGrouped},
	{"ceiling", "lanes alone, the row in a transaction", false, 256, startCeiling},
	{"peer", peerName + ", unprotected", false, 64, startPeer},
	{"plain1", "plain handler on watermill-kafka", true, 0, startPlain},
	{"lanes1", "oncebox, leased", true, 64, startLeased},
}

// ratio is a figure of the last line: the rate of one kind over that of another.
type ratio struct{ name, kind, over string }

var ratios = []ratio{
	{"wait12", "lanes12", "plain12"},
	{"wait1", "lanes1", "plain1"},
	{"wide", "wide", "plain12"},
	{"peer", "lanes12", "peer"},
	{"grouped", "grouped", "plain12"},
	{"ceiling", "ceiling", "plain12"},
	{"nolanes", "leased12", "plain12"},
}

// startPlain runs a handler without protection, whose INSERT commits by itself, as the peer's does.
func startPlain(ctx context.Context, t *turn) (stop func() error, err error) {
	// With channels smaller than a partition's backlog, twelve partitions can be as slow as one on sarama.
	sub, err := t.WatermillSubscriber(t.group, t.plan.messages)
	if err != nil {
		return nil, err
	}
	return t.route(ctx, sub, t.afterCall(t.writeApart))
}

// startLeased runs a handler under a lease, whose row commits with its record.
func startLeased(ctx context.Context, t *turn) (stop func() error, err error) {
	return t.routeLeased(ctx, t.afterCall(func(ctx context.Context, row []any) error {
		return consumer.Settle(ctx, func(ctx context.Context) error { return t.write(ctx, row) })
	}))
}

// startGrouped runs the plain handler under a lease. Its settlements have no writes, so they share statements.
func startGrouped(ctx context.Context, t *turn) (stop func() error, err error) {
	return t.routeLeased(ctx, t.afterCall(t.writeApart))
}

// startCeiling runs what is left of startLeased if leases and records cost nothing: BEGIN, INSERT and COMMIT.
func startCeiling(ctx context.Context, t *turn) (stop func() error, err error) {
	sub, err := t.kafkaSubscriber(1)
	if err != nil {
		return nil, err
	}
	return t.route(ctx, sub, t.afterCall(func(ctx context.Context, row []any) error {
		return pgx.BeginFunc(ctx, t.pool, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, t.insert, row...)
			return err
		})
	}))
}

func startPeer(_ context.Context, t *turn) (stop func() error, err error) { return t.peer.start(t) }

// afterCall returns a handler that waits as long as a call takes, and then writes its row.
func (t *turn) afterCall(write func(ctx context.Context, row []any) error) handler {
	return func(ctx context.Context, _ int, row []any) error {
		if err := wait(ctx, t.call); err != nil {
			return err
		}
		return write(ctx, row)
	}
}

// writeApart inserts a row that commits by itself.
func (t *turn) writeApart(ctx context.Context, row []any) error {
	_, err := t.pool.Exec(ctx, t.insert, row...)
	return err
}

func (t *turn) routeLeased(ctx context.Context, handle handler) (stop func() error, err error) {
	st, err := postgres.New(t.pool, postgres.Config{Schema: t.schema})
	if err != nil {
		return nil, err
	}
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: settings(), Recovery: consumer.SafeToRepeat(time.Hour)})
	if err != nil {
		return nil, err
	}
	sub, err := t.kafkaSubscriber(1)
	if err != nil {
		return nil, err
	}
	return t.route(ctx, sub, handle, payments.Middleware)
}
