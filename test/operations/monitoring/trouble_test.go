package monitoring_test

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// sendAgain is a producer that repeats itself.
func (s *service) sendAgain() {
	orders, id := s.consumer(s.settings("orders")), news()
	s.often(often/10, func(ctx context.Context) { deliver(ctx, orders, id, "{}", succeed) })
}

// holdAnIntent has a handler that does not end, while its message comes again.
func (s *service) holdAnIntent() {
	config := s.settings("labels")
	config.HandlerTimeout = time.Hour // after some failed runs nobody would hold it any more
	labels, id := s.consumer(config), news()
	s.run(func(ctx context.Context) error {
		deliver(ctx, labels, id, "{}", lasting(time.Hour))
		return nil
	})
	s.often(often, func(ctx context.Context) { deliver(ctx, labels, id, "{}", lasting(time.Hour)) })
}

// runSlowly has handlers that need most of their time.
func (s *service) runSlowly() {
	config := s.settings("reports")
	config.HandlerTimeout = time.Second
	reports := s.consumer(config)
	s.often(often, func(ctx context.Context) { deliver(ctx, reports, news(), "{}", lasting(900*time.Millisecond)) })
}

// giveUp gets messages that nobody can handle.
func (s *service) giveUp() {
	imports := s.consumer(s.settings("imports"))
	s.often(often, func(ctx context.Context) {
		deliver(ctx, imports, news(), "{}", func(context.Context) error { return dedup.Permanent(errors.New("no such account")) })
	})
}

// holdAKey leaves a dead letter with a message behind it.
func (s *service) holdAKey() {
	_, err := brokenshop.Lane{Consumer: "accounts", Key: "closed"}.Hold(s.t.Context(), s.store, 1)
	require.NoError(s.t, err)
}

// deferForNobody leaves a deferred message whose process is gone.
func (s *service) deferForNobody() {
	require.NoError(s.t, brokenshop.Lane{Consumer: "accounts", Key: "open"}.Defer(s.t.Context(), s.store, 0, 0))
}

// brake reports what the deliveries of braking lanes do. The lanes themselves would need a broker.
func (s *service) brake() {
	s.often(often, func(ctx context.Context) {
		s.metrics.Consumer(ctx, consumer.Event{
			Kind: consumer.EventFailed, Consumer: "accounts", Class: dedup.ClassTransient, Deferred: true,
			Lanes: consumer.Lanes{Oldest: time.Minute, Waiting: 32, Filled: 1, Braking: true},
		})
	})
}

// fallBehind gets messages that are old.
func (s *service) fallBehind() {
	config := s.settings("archive")
	config.Stamp = func(*message.Message) time.Time { return time.Now().Add(-20 * time.Minute) }
	archive := s.consumer(config)
	s.often(often, func(ctx context.Context) { deliver(ctx, archive, news(), "{}", succeed) })
}

// observe blocks nothing, whatever comes again.
func (s *service) observe() {
	config := s.settings("newsletter")
	config.Mode = dedup.Observe
	newsletter, id := s.consumer(config), news()
	s.often(often, func(ctx context.Context) { deliver(ctx, newsletter, id, "{}", succeed) })
}

// loseAnswers cuts connections at COMMIT.
func (s *service) loseAnswers() {
	var proxy *pgproxy.Proxy
	st := s.on(proxied(s.t, &proxy)(s.db))
	billing, err := consumer.New(st, s.settings("billing"))
	require.NoError(s.t, err)
	deliver(s.t.Context(), billing, news(), "{}", succeed) // the next COMMIT is the message's own
	s.often(often, func(ctx context.Context) {
		proxy.CutNext(pgproxy.Reply)
		deliver(ctx, billing, news(), "{}", succeed)
	})
}

// writeToAReplica has a consumer whose connections can only read.
func (s *service) writeToAReplica() {
	pool := s.db.PoolFor("replica", func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["default_transaction_read_only"] = "on" })
	returns, err := consumer.New(s.on(pool), s.settings("returns"))
	require.NoError(s.t, err)
	s.often(often, func(ctx context.Context) { deliver(ctx, returns, news(), "{}", succeed) })
}

// strand has sagas that can't go on and can't go back.
func (s *service) strand() {
	type order struct{}
	checkout, err := saga.New(s.store, saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
		{Name: "charge", Do: saga.Local(func(context.Context, *order) error { return nil }), Pivot: true},
		{Name: "ship", Do: saga.Local(func(context.Context, *order) error { return dedup.Permanent(errors.New("no courier goes there")) })},
	}})
	require.NoError(s.t, err)
	runner, err := saga.NewRunner(s.store, saga.RunnerConfig{OnEvent: s.metrics.Saga, Concurrency: 2}, checkout)
	require.NoError(s.t, err)
	s.run(runner.Run)
	s.often(time.Second, func(ctx context.Context) {
		_, _ = checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: news()}, order{})
	})
}

// forsake has a saga whose version was taken back.
func (s *service) forsake() {
	type order struct{}
	shipping, err := saga.New(s.store, saga.Definition[order]{Name: "shipping", Version: 2, Steps: []saga.Step[order]{
		{Name: "pack", Do: saga.Local(func(context.Context, *order) error { return nil })},
	}})
	require.NoError(s.t, err)
	_, err = shipping.Start(s.t.Context(), dedup.Key{Scope: dedup.Global, ID: news()}, order{})
	require.NoError(s.t, err)
}

// leaveOpen forgets a transaction.
func (s *service) leaveOpen() {
	tx, err := s.db.Pool.Begin(s.t.Context())
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = tx.Rollback(context.WithoutCancel(s.t.Context())) })
}

// crowd handles more messages at a time than it has connections.
func (s *service) crowd() {
	orders := s.consumer(s.settings("orders"))
	for range 5 {
		s.often(time.Millisecond, func(ctx context.Context) { deliver(ctx, orders, news(), "{}", lasting(often/4)) })
	}
}
