package world

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// isLoop reports whether a consumer is called by its own Deliver, without a service. It can't be paused.
func (w *world) isLoop(r reader) bool {
	return w.setup.Has("loops") && (r.name == "auditing" || r.name == "paying")
}

// readsItself reports whether the program's own client reads for a consumer. The operator then rewinds it after a restore.
func (w *world) readsItself(r reader) bool { return w.isLoop(r) || w.setup.Has("fed") }

// connectFeed gives a process the broker of docs/existing.md, if the site asks for it. The site's own broker only lends its sink.
func (w *world) connectFeed(p *process) (disconnect func()) {
	if !w.setup.Has("fed") {
		return func() {}
	}
	connection, err := w.brokerOf(p).Connect(context.Background(), broker.Service{Logger: w.logger()})
	check(err)
	sink, err := connection.Sink(context.Background())
	check(err)
	p.feed = &loop.Broker{Horizon: consumer.DefaultRetention - 24*time.Hour, Sink: sink} // as on a broker that deletes nothing
	return func() { _ = connection.Close() }
}

// feed is a loop of docs/existing.md.
func (s service[Tx]) feed(ctx context.Context, r reader) error {
	s.read(ctx, r, func(delivery consumer.Delivery) error { return s.process.feed.Deliver(ctx, r.name, delivery) })
	return nil
}

// read connects again after each error, as a process would that is started again.
func (s service[Tx]) read(ctx context.Context, r reader, deliver func(consumer.Delivery) error) {
	for ctx.Err() == nil {
		s.process.link.Loop(ctx, r.name, r.topic, func(m site.Message) error {
			return deliver(consumer.Delivery{Topic: r.topic, ID: m.ID, Payload: m.Payload, Metadata: m.Metadata, Sent: m.At})
		})
		deadline.Sleep(ctx, time.Second)
	}
}

type deliverer interface {
	Deliver(ctx context.Context, delivery consumer.Delivery, handle func(context.Context) error) error
}

func (s service[Tx]) loop(ctx context.Context, r reader) error {
	made := s.auditing
	if r.name == "paying" {
		made = s.paying
	}
	once, handle, err := made(consumer.Config{Name: r.name, Logger: s.world.logger()})
	if err == nil {
		s.read(ctx, r, func(delivery consumer.Delivery) error {
			return once.Deliver(ctx, delivery, func(ctx context.Context) error { return handle(ctx, idIn(delivery.Payload)) })
		})
	}
	return err
}

func (s service[Tx]) auditing(config consumer.Config) (_ deliverer, handle func(context.Context, string) error, err error) {
	config.Key = consumer.JSONFields("ID")
	config.Fingerprint, err = consumer.JSONFingerprint(dedup.Schema{Action: "audit", Fields: []dedup.Field{{Name: "Cents"}}})
	check(err)
	once, err := consumer.New(s.store(), config)
	return once, func(ctx context.Context, id string) error { return s.bookInClaim(ctx, config.Name, id) }, err
}

func (s service[Tx]) paying(config consumer.Config) (_ deliverer, handle func(context.Context, string) error, err error) {
	leased := consumer.LeasedConfig{Config: config, Recovery: s.recoveryOfPaying()}
	if leased.Key = consumer.JSONFields("Number"); s.world.setup.Has("message-ids") {
		leased.Key = consumer.MessageUUID()
	}
	if s.world.setup.Has("retry-failure") {
		leased.AfterFailure = consumer.RetryFailure
	}
	settle := func(ctx context.Context, id string) error {
		return consumer.Settle(ctx, func(ctx context.Context) error { return s.bookInClaim(ctx, config.Name, id) })
	}
	if s.world.setup.Has("reconciler") && !s.world.setup.Has("abandon") { // no service books for it
		leased.Recovery = consumer.Reconcile(consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
			return s.world.bank.lookUpAnd(ctx, func(found movement) error { return settle(ctx, found.id) })
		}))
	}
	move := s.world.bank.client(s.process.link.Killed())
	once, err := consumer.NewLeased(s.store(), leased)
	return once, func(ctx context.Context, id string) error {
		if err := move(ctx, "charge", id); err != nil {
			return err
		}
		return settle(ctx, id)
	}, err
}

func (s service[Tx]) store() jobs.Store {
	if backend := s.Backend(); backend != nil {
		return backend
	}
	return s.Store()
}

func (s service[Tx]) bookInClaim(ctx context.Context, effect, id string) (err error) {
	var tx any
	if backend := s.Backend(); backend != nil {
		tx, err = backend.TxFrom(ctx)
	} else {
		tx, err = postgres.TxFrom(ctx)
	}
	check(err)
	return s.book(ctx, tx.(Tx), effect, id)
}
