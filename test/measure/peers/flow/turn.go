package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

const (
	// connections is the size of every pool, the peer's too.
	connections = 16
	// transactionalLanes is for handlers that hold a connection while they run.
	transactionalLanes = 12
	consumerName       = "billing"
)

// wiring is what a consumer uses of lanes and deferral.
type wiring struct {
	lanes    int // 0: none
	deferred bool
}

func (w wiring) String() string {
	switch {
	case w.lanes > 0 && w.deferred:
		return fmt.Sprintf("%d lanes and Defer", w.lanes)
	case w.lanes > 0:
		return fmt.Sprintf("%d lanes", w.lanes)
	case w.deferred:
		return "Defer alone"
	}
	return "neither lanes nor Defer"
}

// turn is one consumer with its own tables, at work on all messages of a topic.
type turn struct {
	*bench
	wiring
	plan           plan
	topic, group   string
	schema, insert string
	pool           *pgxpool.Pool
}

// newTurn makes the tables. A lazy pool opens connections when they are needed.
func (b *bench) newTurn(ctx context.Context, p plan, w wiring, lazy bool) (t *turn, err error) {
	t = &turn{bench: b, wiring: w, plan: p, group: b.NewGroup(), schema: b.NewName()}
	t.insert = fmt.Sprintf(insertEffect, t.schema)
	t.pool, err = b.NewTables(ctx, bed.Tables{Schema: t.schema, Create: fmt.Sprintf(createEffect, t.schema), Connections: connections, Lazy: lazy})
	return t, err
}

func (t *turn) close(ctx context.Context) error {
	t.pool.Close()
	return t.DropTables(context.WithoutCancel(ctx), t.schema)
}

// handler gets a message's number, and the values of its row.
type handler func(ctx context.Context, n int, row []any) error

func (handle handler) ofMessages(msg *message.Message) error {
	n, err := strconv.Atoi(msg.Metadata.Get(numberHeader))
	if err != nil {
		return err
	}
	return handle(msg.Context(), n, []any{n, keyOf(msg), string(msg.Payload)})
}

// route runs a router until stop is called.
func (t *turn) route(ctx context.Context, sub message.Subscriber, handle handler, around ...message.HandlerMiddleware) (stop func() error, err error) {
	router, err := message.NewRouter(message.RouterConfig{}, unplanned{bed.Quiet})
	if err != nil {
		return nil, err
	}
	router.AddConsumerHandler(consumerName, t.topic, sub, handle.ofMessages).AddMiddleware(around...)
	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return router.Run(ctx) })
	select {
	case <-router.Running():
		return func() error { return errors.Join(router.Close(), running.Wait()) }, nil
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), running.Wait())
	}
}

// unplanned logs the errors that no workload makes on purpose.
type unplanned struct{ watermill.LoggerAdapter }

func (l unplanned) Error(msg string, err error, fields watermill.LogFields) {
	if !errors.Is(err, errRefused) {
		l.LoggerAdapter.Error(msg, err, fields)
	}
}

func (l unplanned) With(fields watermill.LogFields) watermill.LoggerAdapter {
	return unplanned{l.LoggerAdapter.With(fields)}
}

// settings are the defaults, but that dead letters are not logged.
func settings() consumer.Config {
	return consumer.Config{
		Name: consumerName, Key: consumer.Metadata(numberHeader), Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	}
}

// routeClaimed runs a handler in the transaction of its claim, with deferral if the turn has it.
func (t *turn) routeClaimed(ctx context.Context, sub message.Subscriber, config consumer.Config, handle handler) (stop func() error, err error) {
	st, err := postgres.New(t.pool, postgres.Config{Schema: t.schema})
	if err != nil {
		return nil, err
	}
	billing, err := consumer.New(st, config)
	if err != nil {
		return nil, err
	}
	if t.deferred {
		if sub, err = billing.Defer(sub, consumer.DeferConfig{}); err != nil {
			return nil, err
		}
	}
	return t.route(ctx, sub, handle, billing.Middleware)
}

// write inserts a row in the transaction that is there.
func (t *turn) write(ctx context.Context, row []any) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, t.insert, row...)
	return err
}

func wait(ctx context.Context, length time.Duration) error {
	timer := time.NewTimer(length)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
