package oncebox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/outbox"
)

// Run checks the service, and runs it until ctx ends or the process gets SIGTERM or SIGINT. It can be called once.
//
// Before it reads a message, it returns all mistakes of the configuration together, one on each line. A wrong password
// is such a mistake. If it knows of none, it waits for a database or a broker that is not up, logs that once, and is not ready
// meanwhile. It returns their error when [Config].WaitForServers is over, or the deadline of ctx. Later outages are logged and
// waited out.
//
// It stops in this order, and then returns nil: /ready answers 503; no more messages or requests are taken, and running
// handlers, steps, jobs and requests get 10 s to end; the relay gets 10 s to publish what they have left; the sweeper
// and the probes stop. A second signal ends the process at once, which loses nothing. If a part fails permanently, as
// when a subscription is deleted, the others stop in the same way, and Run returns its error.
func (s *Service[Tx]) Run(ctx context.Context) error {
	s.mu.Lock()
	again := s.started
	s.started = true
	s.mu.Unlock()
	if again {
		return errors.New("run service: it has run before; make a new one")
	}
	if !s.config.NoSignals {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		defer context.AfterFunc(ctx, stop)() // the next signal has its usual effect
	}
	r := &run{core: &s.core, source: s.config.Broker}
	defer r.close()
	ctx = scope{of: r.core}.in(ctx)
	reading, stopReading := context.WithCancel(context.WithoutCancel(ctx)) // it ends with the handlers
	defer stopReading()
	err := r.listen(ctx)
	if r.operators != nil { // a liveness probe must pass during a long migration
		defer r.serveOperators(ctx)()
	}
	err = r.check(ctx, err)
	if err == nil {
		r.expectEvents()
		err = r.signAll(ctx)
	}
	if err == nil {
		defer r.signOff(ctx)
		keepReading := context.AfterFunc(ctx, stopReading) // it may wait for the broker
		err = r.subscribe(reading)
		keepReading()
	}
	if err == nil {
		err = r.shareOutbox(ctx, true)
	}
	switch {
	case errors.Is(ctx.Err(), context.Canceled), ctx.Err() != nil && err == nil:
		return nil
	case err != nil:
		return fmt.Errorf("the service can't start:\n%w", err)
	}
	s.running.Store(r)
	return r.all(ctx, stopReading)
}

// run holds the parts of a service while it runs. Those that it does not have are nil.
type run struct {
	*core
	wired     []*wired
	peers     peers
	release   func() // closes the connections of peers
	source    broker.Broker
	broker    broker.Connection // to source
	awaited   sync.Map          // the servers of which the log says that they are not up
	began     time.Time         // the wait for them
	router    *message.Router
	feeds     []*feed // one for each of wired
	relay     *outbox.Relay
	sweeper   *consumer.Sweeper
	operators net.Listener
	listeners []net.Listener // one for each of servers

	unpublished error // why it can't publish; see mayOnlyRead
}

// all runs the parts. The relay stops after those that publish, and the sweeper after the relay.
func (r *run) all(ctx context.Context, stopReading func()) error {
	inner := func(ctx context.Context) error { return r.work(ctx, stopReading) }
	outer, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	parts, failed := errgroup.WithContext(ctx)
	if r.sweeper != nil {
		parts.Go(func() error { return r.sweeper.Run(outer) })
	}
	parts.Go(func() error {
		defer stop()
		if r.relay == nil {
			return inner(failed)
		}
		return metered.RunAround(failed, r.relay, metered.Lasting, inner)
	})
	return parts.Wait()
}

// work runs all that can publish, until ctx ends.
func (r *run) work(ctx context.Context, stopReading func()) error {
	parts, ctx := errgroup.WithContext(ctx)
	if r.router != nil {
		parts.Go(func() error { return r.router.Run(ctx) })
		<-r.router.Running() // it can't fail before, since its subscriptions exist
		parts.Go(func() error { r.renewContracts(ctx); return nil })
	}
	for _, one := range r.feeds {
		parts.Go(func() error { return one.watch(ctx) })
	}
	if len(r.sagas) > 0 {
		runner, _ := r.runner() // check has built one like it
		parts.Go(func() error { return runner.Run(ctx) })
	}
	for i, one := range r.servers {
		parts.Go(func() error { return r.serve(ctx, r.listeners[i], one.handler) })
	}
	for _, one := range r.workers {
		parts.Go(func() error {
			if err := one(ctx); ctx.Err() == nil || !errors.Is(err, ctx.Err()) {
				return err
			}
			return nil
		})
	}
	parts.Go(func() error { r.logNeeds(ctx); return nil })
	if slices.ContainsFunc(r.wired, func(one *wired) bool { return !one.mayDefer && !one.settings.NoDefer }) {
		r.config.Logger.InfoContext(ctx, "failed messages stay with the broker, since the store has no deferral")
	}
	r.monitor.ready.Store(true)
	r.config.Logger.InfoContext(ctx, "service has started", r.summary()...)
	<-ctx.Done()
	r.monitor.ready.Store(false)
	r.config.Logger.InfoContext(ctx, "service is stopping")
	stopReading()
	if r.router != nil && r.router.Close() != nil {
		r.config.Logger.WarnContext(ctx, "handlers ignore the end of their context: their messages are redelivered")
	}
	return parts.Wait()
}

func (r *run) summary() []any {
	var consumers, serves []string
	for _, one := range r.wired {
		consumers = append(consumers, one.name)
	}
	for _, one := range r.listeners {
		serves = append(serves, one.Addr().String())
	}
	all := []any{"consumers", consumers, "relay", r.relay != nil, "sweeper", r.sweeper != nil}
	if r.operators != nil {
		all = append(all, "listen", r.operators.Addr().String())
	}
	if len(serves) > 0 {
		all = append(all, "serve", serves)
	}
	return all
}

// disconnect undoes a start.
func (r *run) disconnect() {
	if r.broker != nil {
		if err := r.broker.Close(); err != nil {
			r.config.Logger.Warn("broker was not closed cleanly: messages may be redelivered", "error", err)
		}
	}
	for _, one := range r.feeds {
		if one.source != nil {
			_ = one.source.Close() // it only waits for deferred messages
		}
	}
	for _, one := range append(r.listeners, r.operators) {
		if one != nil {
			_ = one.Close() // its server may have done that
		}
	}
	if r.release != nil {
		r.release()
	}
}

func (r *run) close() {
	r.disconnect()
	r.monitor.close()
	if r.db.owned {
		closed := make(chan struct{})
		go func() { defer close(closed); r.db.pool.Close() }()
		select {
		case <-closed:
		case <-time.After(time.Second): // a handler that hangs keeps its connection
		}
	}
}

func (r *run) newRouter() (err error) {
	if len(r.wired) == 0 {
		return nil
	}
	if r.peers.store, r.release, err = r.db.apart(); err != nil {
		return within("database", err)
	}
	r.peers.of = r.wired
	_, r.peers.onQueues = r.broker.(destination.Queues)
	logger := failures{to: r.config.Logger, tally: new(logs.Tally)}
	if r.router, err = message.NewRouter(message.RouterConfig{CloseTimeout: r.longestGrace()}, logger); err != nil {
		return err
	}
	var wrong []error
	for _, one := range r.wired {
		protector, err := one.protector(r.db.store)
		var chain []message.HandlerMiddleware
		if err == nil {
			engine.CoreOf(protector).JoinService(engine.Service{Runs: true, Books: one.books()})
			chain, err = consumer.Chain(protector, consumer.ChainConfig{})
		}
		if err == nil { // the chain begins with the consumer, and its end notices middleware that retries or hides an error
			chain = slices.Insert(chain, 1, one.settings.Middleware...)
		}
		from := &feed{of: one}
		if err == nil {
			from.source, err = one.deferring(protector, subscription{r, one, protector}, logger)
		}
		handle := one.handle
		if transactional, is := protector.(*consumer.Consumer); is && err == nil && one.takesAll() {
			handle, chain = one.batchHandler(transactional, chain[1:]), nil
		}
		from.handler = r.router.AddHandler(one.name, one.topic, from, "", nil, handle)
		from.handler.AddMiddleware(chain...)
		r.feeds, wrong = append(r.feeds, from), append(wrong, within(about(one.name), err))
	}
	return errors.Join(wrong...)
}

// longestGrace leaves the slowest handler the time to commit.
func (r *run) longestGrace() (longest time.Duration) {
	for _, one := range r.wired {
		longest = max(longest, cmp.Or(one.settings.ShutdownGrace, consumer.DefaultShutdownGrace))
	}
	return longest + 5*time.Second
}

// subscribe opens all subscriptions before the router reads from any.
func (r *run) subscribe(ctx context.Context) error {
	r.began = time.Now() // a migration may have taken long
	wrong := make([]error, len(r.feeds))
	for i, one := range r.feeds {
		var err error
		one.messages, err = one.source.Subscribe(ctx, one.of.topic)
		wrong[i] = within(fmt.Sprintf("%s: topic %q", about(one.of.name), one.of.topic), err)
	}
	return errors.Join(wrong...)
}

// subscription is what a consumer reads at the broker, as a subscriber. The broker's connection closes it.
type subscription struct {
	in *run
	of *wired
	by protector
}

func (s subscription) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	set, told := s.of.settings, feedback.SubscriptionOf(ctx)
	told.Watch, told.InService, told.SameGroup = engine.CoreOf(s.by).WatchLanes, true, set.sameGroup
	ctx = feedback.WithSubscription(ctx, told)
	if s.of.dispatcher != nil {
		ctx = context.WithValue(ctx, payload.Typed{}, true)
	}
	return s.in.awaitSubscription(ctx, broker.Subscription{
		Group: set.Group, Topic: topic, Batch: set.Batch, Concurrency: set.Concurrency, OrderingKey: set.Defer.OrderingKey, Ordered: s.of.ordered(&s.in.kinds),
		Lenient:        Reading(s.of.rules(s.of.began)) == Lenient,
		HandlerTimeout: cmp.Or(set.HandlerTimeout, consumer.DefaultHandlerTimeout), MaxAttempts: cmp.Or(set.MaxAttempts, consumer.DefaultMaxAttempts),
	})
}

func (subscription) Close() error { return nil }

// ordered reports whether the program has asked for the order of the consumer's messages.
func (w *wired) ordered(known *kinds) bool {
	return w.settings.Defer.OnDead == consumer.HoldKey ||
		slices.ContainsFunc(w.handlers, func(one handler) bool { return !one.isRaw() && known.of(one.of).order != nil })
}

// feed is an open subscription as the router's subscriber.
type feed struct {
	of       *wired
	source   message.Subscriber
	messages <-chan *message.Message
	handler  *message.Handler
}

func (f *feed) Subscribe(context.Context, string) (<-chan *message.Message, error) {
	return f.messages, nil
}

func (*feed) Close() error { return nil }

// watch fails if the subscription ends before ctx does. The router would go on without it.
func (f *feed) watch(ctx context.Context) error {
	select {
	case <-f.handler.Stopped():
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		return fmt.Errorf("%s: its subscription to %q has ended; the log says why", about(f.of.name), f.of.topic)
	}
	return nil
}
