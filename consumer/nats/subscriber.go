package nats

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
)

const (
	// openTimeout bounds the calls that find or make the durable.
	openTimeout = 10 * time.Second
	// flushTimeout bounds how long Close waits for the last nacks to leave.
	flushTimeout = 5 * time.Second
	// pingEvery lets the client give up a dead connection within 15 s.
	pingEvery = 5 * time.Second
	// askAgain is the pause after a failed request, as to a server that has just started.
	askAgain = 100 * time.Millisecond
)

// Subscriber reads one durable of one stream. It is a Watermill Subscriber, safe for
// concurrent use.
type Subscriber struct {
	ordering
	config        Config
	log           *subscription.Log // shared by all subscriptions, like the connection
	conn          *nats.Conn
	js            jetstream.JetStream
	durable       *durable // nil when the stream was missing
	subscriptions *subscription.Set
	released      sync.Once // a router with several handlers closes it several times at once
}

// ordering is an alias, so that embedding it adds no exported field.
type ordering = feedback.Ordering

var _ message.Subscriber = (*Subscriber)(nil)

// NewSubscriber validates config, connects unless Conn is set, and finds or creates the durable. Its error names
// every invalid field, or every setting of an existing durable that would lose messages, replay them or run them in
// parallel. A missing stream is not an error: see [Subscriber.Subscribe]. Server calls time out after 10 s.
func NewSubscriber(config Config) (*Subscriber, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("configure subscriber: %w", err)
	}
	log := subscription.NewLog(config.Logger, watermill.LogFields{"stream": config.Stream, "durable": config.Durable})
	conn := config.Conn
	if config.JetStream != nil {
		conn = config.JetStream.Conn()
	} else if conn == nil {
		var err error
		// By default the client closes the connection permanently after 60 tries, or when a server refuses it twice:
		// a password may be changed there first.
		if conn, err = nats.Connect(config.URL, nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort(), nats.PingInterval(pingEvery), nats.ErrorHandler(refusals(log))); err != nil {
			return nil, fmt.Errorf("connect: %w", err)
		}
	}
	subscriber := &Subscriber{ordering: feedback.OrderingOf(config.OrderingKey != nil), config: config, log: log, conn: conn, subscriptions: subscription.NewSet(config.CloseTimeout)}
	if err := subscriber.open(); err != nil {
		subscriber.release()
		return nil, err
	}
	return subscriber, nil
}

// refusals logs asynchronous server errors, such as an ack without permission. Otherwise the client prints them.
func refusals(log *subscription.Log) nats.ErrHandler {
	return func(conn *nats.Conn, _ *nats.Subscription, err error) {
		if conn.IsConnected() { // else it belongs to the outage
			log.Fault(err.Error(), "Server refuses something", err, nil)
		}
	}
}

func (s *Subscriber) open() error {
	var err error
	if s.js = s.config.JetStream; s.js == nil {
		if s.js, err = jetstream.New(s.conn); err != nil {
			return fmt.Errorf("use JetStream: %w", err)
		}
	}
	if s.durable, err = openDurable(context.Background(), s.js, s.config, s.log); isMissing(err) {
		return nil
	}
	return err
}

func isMissing(err error) bool { return errors.Is(err, jetstream.ErrStreamNotFound) }

// release closes the connection if it is the subscriber's own.
func (s *Subscriber) release() {
	if s.config.URL != "" {
		s.conn.Close()
	}
}

// Subscribe starts delivering messages. The topic must be the FilterSubject, or the stream's name if there is no
// filter. If the stream does not exist, the subscription logs that and waits for it. Several subscriptions share
// the messages, or with OrderingKey take turns. Acking a message acks it at the server; a nacked message is redelivered after NackDelay.
//
// When ctx is done or Close is called, the subscription stops delivering, waits up to CloseTimeout for messages in
// flight, sends their acks and nacks, and closes the channel. A message's context is canceled with ctx, on Ack or
// Nack, and when CloseTimeout expires.
//
// The channel is also closed, and the reason logged, if the connection is closed or the durable deleted. If the
// stream is deleted, the subscription waits for it to be recreated and reads it from the start with a new durable.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	if want := s.config.topic(); topic != want {
		return nil, fmt.Errorf("subscribe: topic is %q, but durable %s delivers %q", topic, s.config.Durable, want)
	}
	return s.subscriptions.Start(ctx, s.whenThere(s.durable))
}

// whenThere opens a reader once the stream exists. found is the durable, if already known.
func (s *Subscriber) whenThere(found *durable) subscription.Open {
	open := func(ctx context.Context, output *subscription.Output) (subscription.Run, error) {
		one := &reader{
			config: s.config, log: s.log, conn: s.conn, js: s.js, durable: found, output: output,
		}
		if found = nil; one.durable == nil {
			var err error
			if one.durable, err = openDurable(ctx, s.js, s.config, s.log); err != nil {
				return nil, err
			}
		}
		return func(ctx, stopping, patience context.Context) {
			one.run(horizon.With(ctx, func() time.Duration { return one.durable.keeps }), stopping, patience)
			if one.again.Load() && stopping.Err() == nil {
				s.reopen(ctx, stopping, patience, output)
			}
		}, one.open()
	}
	logger := s.config.Logger.With(watermill.LogFields{"stream": s.config.Stream})
	return subscription.WhenThere("Stream", isMissing, logger, open)
}

// reopen resumes reading once a deleted stream has been recreated.
func (s *Subscriber) reopen(ctx, stopping, patience context.Context, output *subscription.Output) {
	s.log.Info("Stream was deleted; going on with the next of its name", nil)
	for {
		run, err := s.whenThere(nil)(stopping, output)
		if err == nil {
			run(ctx, stopping, patience)
			return
		}
		s.log.Fault(err.Error(), "Next stream can't be read; trying again", err, nil)
		if !deadline.Sleep(stopping, time.Second) {
			return
		}
	}
}

// Close stops all subscriptions as described at [Subscriber.Subscribe] and waits for them. Config.Conn stays open.
// It returns an error if handlers are still running after CloseTimeout; their unacked messages are redelivered
// after AckWait. It is safe to call more than once.
//
// Watermill's router may cancel the context without calling Close. A program that uses Config.URL should call Close
// itself after the router has stopped.
func (s *Subscriber) Close() error {
	left := s.subscriptions.Close()
	s.released.Do(func() {
		if s.conn.IsConnected() {
			if err := s.conn.FlushTimeout(flushTimeout); err != nil {
				left = errors.Join(left, fmt.Errorf("close: flush: %w", err))
			}
		}
		s.release()
	})
	return left
}
