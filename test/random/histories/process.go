package main

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store/postgres"
)

// process is a deployment that runs.
type process struct {
	program
	gate *gate
	stop func() error
}

// launch returns once the deployment runs, or with the error by which Run refuses it. With "keys-may-change", it accepts
// the changes that Run names.
func (l *life) launch(ctx context.Context, d *deployment) (*process, error) {
	p, err := l.launchAccepting(ctx, d, nil)
	if names := refusal.Names(err); len(names) > 0 && d.Has("keys-may-change") {
		return l.launchAccepting(ctx, d, names)
	}
	return p, err
}

// launchAccepting starts a deployment once, with these names in its setting Accept.
func (l *life) launchAccepting(ctx context.Context, d *deployment, accepted []string) (*process, error) {
	stream := sqlqueue.Broker{}
	if d.Has("buffer") {
		stream.Subscriber.Buffer = 100
	}
	p := &process{program: program{deployment: d, life: l, accepted: accepted}, gate: &gate{stream: stream, group: d.consumer()}}
	if l.carrier != nil {
		p.gate.stream = l.carrier
	}
	started, ended := make(chan struct{}), make(chan error, 1)
	logger := slog.New(slog.NewTextHandler(&l.log, nil)).With("deployment", d.name)
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		ended <- l.onDatabase(ctx, logger, func(ctx context.Context, db oncebox.Database[pgx.Tx]) error {
			p.service = oncebox.New(db, oncebox.Config{Broker: p.gate, NoSignals: true, NoRelay: true, NoSweeper: true, NoMetrics: true, LookEvery: -1, Logger: logger})
			p.build()
			p.service.Go(func(ctx context.Context) error { close(started); <-ctx.Done(); return nil })
			return p.service.Run(ctx)
		})
	}()
	select {
	case err := <-ended:
		defer cancel()
		return nil, errors.Join(err, ctx.Err())
	case <-started:
		p.stop = func() error { cancel(); return <-ended }
		return p, nil
	}
}

func (l *life) inShards() bool { return l.uses.HasAny("shards", "shards-by-address") }

// onDatabase calls run once. Outside shards, all processes share the bed's pool, since new connections would cost more than
// the history.
func (l *life) onDatabase(ctx context.Context, logger *slog.Logger, run func(context.Context, oncebox.Database[pgx.Tx]) error) error {
	if !l.inShards() {
		return run(ctx, oncebox.Pool(l.bed.pool, postgres.Config{}))
	}
	inShard := func(ctx context.Context, db shards.Database) error {
		if l.uses.Has("shards-by-address") {
			return run(ctx, oncebox.Postgres(db.Address))
		}
		pool, err := db.Pool(ctx)
		if err != nil {
			return err
		}
		defer pool.Close()
		return run(ctx, oncebox.Pool(pool, postgres.Config{}))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var result error
	all, err := shards.New(shards.Config{
		Logger: logger, Connections: connections, ShutdownGrace: time.Hour,
		Databases: func(context.Context) ([]shards.Database, error) {
			return []shards.Database{{Name: l.shard, Address: l.bed.address}}, nil
		},
		Run: func(ctx context.Context, db shards.Database) error {
			result = inShard(ctx, db)
			cancel()
			return nil
		},
	})
	if err == nil {
		err = all.Run(ctx)
	}
	return errors.Join(err, result)
}

// carrier is a broker that brings the stream of a life to its consumers.
type carrier interface {
	broker.Broker
	// load gives it what a group has not got yet, and noteRead moves the group's offset once it has nothing left.
	load(ctx context.Context, group string) error
	noteRead(ctx context.Context, group string) error
	remove(ctx context.Context) error
}

// onSQS is nil in a build without SQS.
var onSQS func(context.Context, *bed) (carrier, error)

// gate is a stream that a process reads only when its story says so. Otherwise it stands by, as on NATS or RabbitMQ, and
// only retries what is deferred. The service's other consumers always stand by.
type gate struct {
	broker.Connection
	stream broker.Broker
	group  string
	// open subscribes to the stream until shut is called.
	open func() (shut func(), err error)
}

func (g *gate) Connect(ctx context.Context, service broker.Service) (_ broker.Connection, err error) {
	if g.Connection, err = g.stream.Connect(ctx, service); err != nil {
		return nil, err
	}
	return g, nil
}

func (g *gate) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	out := make(chan *message.Message)
	var passing sync.WaitGroup
	context.AfterFunc(ctx, func() { passing.Wait(); close(out) })
	if to.Group != g.group {
		return out, nil
	}
	g.open = func() (func(), error) {
		reading, cancel := context.WithCancel(ctx)
		from, err := g.Connection.Subscribe(reading, to)
		if err != nil {
			cancel()
			return nil, err
		}
		passing.Go(func() {
			for msg := range from {
				out <- msg
			}
		})
		return func() { cancel(); passing.Wait() }, nil
	}
	return out, nil
}
