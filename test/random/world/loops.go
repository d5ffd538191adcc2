package world

import (
	"context"
	"maps"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// isLoop reports whether a consumer is the middleware, without a service. It can't be paused.
func (w *world) isLoop(r reader) bool {
	return w.setup.Has("loops") && (r.name == "auditing" || r.name == "paying")
}

// readsItself reports whether the program's own client reads for a consumer. The operator then rewinds it after a restore.
func (w *world) readsItself(r reader) bool { return w.isLoop(r) || w.isRouted(r) || w.setup.Has("fed") }

// isRouted reports whether a consumer is a handler on the program's router, with a subscriber of the program's own.
func (w *world) isRouted(r reader) bool { return w.setup.Has("routed") && r.name == "auditing" }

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

func (s service[Tx]) loop(ctx context.Context, r reader) error {
	made := s.auditing
	if r.name == "paying" {
		made = s.paying
	}
	once, handle, err := made(consumer.Config{Name: r.name, Beside: []string{"billing", "billing-2", "mailer"}, Logger: s.world.logger()})
	if err == nil {
		s.read(ctx, r, func(delivery consumer.Delivery) error {
			return client.Deliver(ctx, once, delivery, func(ctx context.Context) error { return handle(ctx, idIn(delivery.Payload)) })
		})
	}
	return err
}

func (s service[Tx]) auditing(config consumer.Config) (_ consumer.Protector, handle func(context.Context, string) error, err error) {
	config.Key, config.Fingerprint = consumer.JSONFields("ID"), sameAudit()
	once, err := consumer.New(s.store(), config)
	return once, func(ctx context.Context, id string) error { return s.bookInClaim(ctx, config.Name, id) }, err
}

func (s service[Tx]) paying(config consumer.Config) (_ consumer.Protector, handle func(context.Context, string) error, err error) {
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

func sameAudit() consumer.FingerprintFunc {
	same, err := consumer.JSONFingerprint(dedup.Schema{Action: "audit", Fields: []dedup.Field{{Name: "Cents"}}})
	check(err)
	return same
}

// route adds a consumer as docs/watermill.md does.
func (s service[Tx]) route(r reader) {
	router := message.NewDefaultRouter(nil)
	from := subscriber(func(ctx context.Context, deliver func(consumer.Delivery) error) { s.read(ctx, r, deliver) })
	router.AddConsumerHandler(r.name, r.topic, s.Subscriber(r.name, from), func(msg *message.Message) error {
		return s.bookInClaim(msg.Context(), r.name, idIn(msg.Payload))
	}).AddMiddleware(s.Middleware(r.name, consumer.JSONFields("ID")))
	s.Configure(func(c *oncebox.Settings) { c.Fingerprint = sameAudit() }, r.name)
	s.Route(router)
}

// subscriber delivers one message at a time, and each again until it is acked, as watermill-kafka does.
type subscriber func(ctx context.Context, deliver func(consumer.Delivery) error)

func (read subscriber) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	out := make(chan *message.Message)
	go func() {
		defer close(out)
		read(ctx, func(delivery consumer.Delivery) error {
			for ctx.Err() == nil {
				msg := message.NewMessageWithContext(ctx, delivery.ID, delivery.Payload)
				maps.Copy(msg.Metadata, delivery.Metadata)
				consumer.WithStamp(msg, delivery.Sent, "")
				out <- msg
				select {
				case <-msg.Acked():
					return nil
				case <-msg.Nacked():
				case <-ctx.Done():
				}
			}
			return ctx.Err()
		})
	}()
	return out, nil
}

func (subscriber) Close() error { return nil }
