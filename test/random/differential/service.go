package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// Topics of the messages that come in and go out.
const topic, eventTopic = "orders", "events"

// service is a program from its start to its stop. A restart makes a new one.
type service struct {
	*trial
	store interface {
		consumer.LeasedStore
		store.Appender
		saga.Store
	}
	shipment    *saga.Saga[struct{}] // handlers start it, and nothing runs it
	pool        *pgxpool.Pool        // nil on database/sql
	db, handle  *sql.DB              // nil on pgx; the second is that of Joined
	proxy       *pgproxy.Proxy       // nil unless a fault needs it
	router      *message.Router
	publisher   message.Publisher
	publish     func(ctx context.Context, event any) error // in place of the publisher; nil unless the form is whole
	subscribers int
	consumers   map[string]*consumer.Consumer
	leasing     *consumer.Leased // a program has one at most
	// switchedRole asks a connection of the pool whether it has another role than its own.
	switchedRole func(ctx context.Context) (bool, error)

	stop    context.CancelFunc
	stopped chan struct{}
	closers []func()
	wrong   error // of constructors
}

// start returns a service even with an error. The caller closes it.
func (t *trial) start(ctx context.Context) (*service, error) {
	s := &service{trial: t, stopped: make(chan struct{}), consumers: make(map[string]*consumer.Consumer)}
	if err := s.connect(ctx); err != nil {
		return s, err
	}
	var err error
	pack := saga.Step[struct{}]{Name: "pack", Do: saga.Local(func(context.Context, *struct{}) error { return nil })}
	if s.shipment, err = saga.New(s.store, saga.Definition[struct{}]{Name: "shipment", Steps: []saga.Step[struct{}]{pack}}); err != nil {
		return s, err
	}
	if s.whole != nil {
		s.launch(ctx, s.whole(s))
		return s, nil
	}
	s.publisher = outbox.NewPublisherWith(s.store, s.outboxConfig())
	if s.router, err = message.NewRouter(message.RouterConfig{CloseTimeout: patience}, t.watch); err != nil {
		return s, err
	}
	if s.decorate != nil {
		s.router.AddSubscriberDecorators(message.MessageTransformSubscriberDecorator(s.decorate))
	}
	s.router.AddMiddleware(s.outside...)
	if err := errors.Join(s.add(s), s.wrong); err != nil {
		return s, err
	}
	s.launch(ctx, s.router.Run)
	select {
	case <-s.router.Running():
		return s, nil
	case <-s.stopped:
		return s, s.wrong
	}
}

func (s *service) launch(ctx context.Context, run func(context.Context) error) {
	ctx, s.stop = context.WithCancel(ctx)
	go func() {
		defer close(s.stopped)
		s.wrong = run(ctx)
	}()
	s.closers = append(s.closers, s.halt)
}

// halt stops the router, and waits for its handlers.
func (s *service) halt() {
	s.stop()
	<-s.stopped
}

func (s *service) close() {
	for _, one := range slices.Backward(s.closers) {
		one()
	}
	s.closers = nil
}

func (s *service) connect(ctx context.Context) (err error) {
	config := s.bed.config.Copy()
	if s.pooler {
		s.bed.server.pooler.route(config)
	} else if !s.direct && s.bed.server.sessions != nil {
		s.bed.server.sessions.route(config)
	}
	if s.proxied {
		if s.proxy, err = pgproxy.Start(config); err != nil {
			return err
		}
		s.closers = append(s.closers, func() { _ = s.proxy.Close() })
	}
	config.MaxConns, config.AfterConnect, config.ConnConfig.DefaultQueryExecMode = s.connections, s.onConnect, s.mode
	if s.onAcquire != nil {
		config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
			err := s.onAcquire(ctx, conn)
			return err == nil, err
		}
	}
	const switchedRole = `SELECT current_user <> session_user`
	if s.sql {
		var db *sql.DB
		if s.onConnect == nil {
			db = stdlib.OpenDB(*config.ConnConfig)
		} else {
			db = stdlib.OpenDB(*config.ConnConfig, stdlib.OptionAfterConnect(s.onConnect))
		}
		db.SetMaxOpenConns(int(s.connections))
		s.closers = append(s.closers, func() { _ = db.Close() })
		s.switchedRole = func(ctx context.Context) (is bool, err error) {
			err = db.QueryRowContext(ctx, switchedRole).Scan(&is)
			return is, err
		}
		st, err := postgres.NewSQL(db, s.wiring.store)
		if err != nil {
			return err
		}
		s.db, s.store, s.handle = db, st, st.Joined()
		s.closers = append(s.closers, func() { _ = s.handle.Close() })
		return nil
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, pool.Close)
	s.switchedRole = func(ctx context.Context) (is bool, err error) {
		err = pool.QueryRow(ctx, switchedRole).Scan(&is)
		return is, err
	}
	s.pool = pool
	s.store, err = postgres.New(pool, s.wiring.store)
	return err
}

func (s *service) config(name string) consumer.Config {
	config := s.wiring.consumer
	config.Name, config.Logger, config.OnEvent = name, slog.New(withheld{slog.DiscardHandler, s.watch}), s.watch.event
	return config
}

func (s *service) outboxConfig() outbox.Config {
	return outbox.Config{LockKeys: s.lockKeys, Key: func(_ string, event *message.Message) string { return event.Metadata.Get("key") }}
}

func (s *service) consumer(name string) *consumer.Consumer {
	if s.consumers[name] == nil {
		made, err := consumer.New(s.store, s.config(name))
		s.consumers[name], s.wrong = made, errors.Join(s.wrong, err)
	}
	return s.consumers[name]
}

func (s *service) leased(name string) *consumer.Leased {
	if s.leasing != nil {
		return s.leasing
	}
	config := s.config(name)
	config.Wait = 0
	made, err := consumer.NewLeased(s.store, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(time.Hour), Lease: 5 * time.Second})
	s.leasing, s.wrong = made, errors.Join(s.wrong, err)
	return made
}

func (s *service) reading() sqlqueue.Config {
	return sqlqueue.Config{
		Pool: s.bed.pool, NackDelay: time.Millisecond, PollInterval: 25 * time.Millisecond,
		Lease: patience, CloseTimeout: patience, Logger: watermill.NopLogger{},
	}
}

func (s *service) subscriber(group string) message.Subscriber {
	config := s.reading()
	config.Group, config.Batch = group, s.batch
	if s.subscribing != nil {
		s.subscribing(&config)
	}
	var made message.Subscriber
	made, err := sqlqueue.NewSubscriber(config)
	if s.wrong = errors.Join(s.wrong, err); err != nil {
		return made
	}
	if s.defers != nil {
		made = s.defers(s, group, made)
	}
	s.subscribers++
	s.closers = append(s.closers, func() { _ = made.Close() })
	return made
}

func (s *service) addHandler(name string, handler message.HandlerFunc) *message.Handler {
	return s.router.AddHandler(name, topic, s.subscriber(name), eventTopic, s.publisher, handler)
}

// turn begins a run of the handler, in the transaction of ctx if it has one.
func (s *service) turn(ctx context.Context, book string, msg *message.Message) *turn {
	if s.watch.runs(book, msg.UUID) == 1 && strings.Contains(msg.Metadata.Get("marks"), strikes) && !s.struck.Swap(true) {
		for _, strike := range s.strikes {
			strike(s)
		}
	}
	t := &turn{memory: s.memories[book], book: book, msg: msg, role: s.bed.server.role, slow: s.slow, enqueue: postgres.Queue}
	t.send = func(ctx context.Context, event *message.Message) error {
		if s.publish != nil {
			return s.publish(ctx, event)
		}
		event.SetContext(ctx)
		return s.publisher.Publish(eventTopic, event)
	}
	t.takeBack = func(ctx context.Context) (int, error) {
		if err := outbox.Append(ctx, s.store, outbox.Message{Topic: "reminders", Key: book, Delay: time.Hour}); err != nil {
			return 0, err
		}
		return outbox.Cancel(ctx, s.store, outbox.Delayed{Topic: "reminders", Key: book})
	}
	t.start = func(ctx context.Context, key string) (bool, error) {
		instance, err := s.shipment.Start(ctx, dedup.Key{Scope: dedup.Global, ID: key}, struct{}{})
		return instance.Joined, err
	}
	if t.joined = s.joined; s.joined {
		t.sql = s.handle
	} else if tx, missing := postgres.SQLTxFrom(ctx); missing == nil {
		t.sql = tx
	}
	if t.sql == nil {
		t.pgx, _ = postgres.TxFrom(ctx) // without a transaction, its calls fail
	}
	return t
}

// handler is the program's handler for one book.
func (s *service) handler(book string) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		t := s.turn(msg.Context(), book, msg)
		if err := t.handle(msg.Context(), s.lines); err != nil {
			return nil, err
		}
		return t.returned, nil
	}
}

// handleAndSend is the handler where it can't return messages.
func (s *service) handleAndSend(ctx context.Context, book string, msg *message.Message) error {
	t := s.turn(ctx, book, msg)
	if err := t.handle(ctx, s.lines); err != nil {
		return err
	}
	return t.sendReturned(ctx)
}

// split returns the lines of a leased handler, and those that need the transaction which it has once it has succeeded.
func (s *service) split() (now, later []line) {
	for _, one := range s.lines {
		if one.step.has&ends != 0 {
			now = append(now, one)
		}
		if one.step.has&ends == 0 || one.step.has&acksEarly != 0 { // the handler returns after its ack, so no later line may write
			later = append(later, one)
		}
	}
	return now, later
}

// settling is the handler of a leased consumer.
func (s *service) settling(book string) message.HandlerFunc {
	now, later := s.split()
	return func(msg *message.Message) ([]*message.Message, error) {
		if err := s.turn(msg.Context(), book, msg).handle(msg.Context(), now); err != nil {
			return nil, err
		}
		came := msg.CopyWithContext()
		return nil, consumer.Settle(msg.Context(), func(ctx context.Context) error {
			t := s.turn(ctx, book, came.CopyWithContext())
			if err := t.handle(ctx, later); err != nil {
				return err
			}
			return t.sendReturned(ctx)
		})
	}
}
