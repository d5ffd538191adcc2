package main

import (
	"context"
	"time"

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
	{"nolanes", "leased12", "plain12"},
}

// startPlain runs a handler without protection, whose INSERT commits by itself, as the peer's does.
func startPlain(ctx context.Context, t *turn) (stop func() error, err error) {
	// With channels smaller than a partition's backlog, twelve partitions can be as slow as one on sarama.
	sub, err := t.WatermillSubscriber(t.group, t.plan.messages)
	if err != nil {
		return nil, err
	}
	return t.route(ctx, sub, func(ctx context.Context, _ int, row []any) error {
		if err := wait(ctx, t.call); err != nil {
			return err
		}
		_, err := t.pool.Exec(ctx, t.insert, row...)
		return err
	})
}

// startLeased runs a handler under a lease, whose row commits with its record.
func startLeased(ctx context.Context, t *turn) (stop func() error, err error) {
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
	return t.route(ctx, sub, func(ctx context.Context, _ int, row []any) error {
		if err := wait(ctx, t.call); err != nil {
			return err
		}
		return consumer.Settle(ctx, func(ctx context.Context) error { return t.write(ctx, row) })
	}, payments.Middleware)
}

func startPeer(_ context.Context, t *turn) (stop func() error, err error) { return t.peer.start(t) }
