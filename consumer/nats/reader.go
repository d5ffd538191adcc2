package nats

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
)

// reader is one subscription: Concurrency workers that feed one channel, or with OrderingKey one [ordered].
type reader struct {
	config  Config
	log     *subscription.Log
	conn    *nats.Conn
	js      jetstream.JetStream
	durable *durable
	output  *subscription.Output
	workers []*worker

	halt  context.CancelFunc // stops all workers
	again atomic.Bool        // the stream was deleted, and perhaps made again
	told  sync.Once          // logs why the subscription ended
}

func (r *reader) open() error {
	if r.config.OrderingKey != nil {
		return nil
	}
	for range r.config.Concurrency {
		one, err := r.newWorker()
		if err != nil {
			for _, opened := range r.workers {
				opened.pull.end(context.Background())
			}
			return err
		}
		r.workers = append(r.workers, one)
	}
	return nil
}

// run delivers messages until stopping ends, and waits for those in flight.
func (r *reader) run(ctx, stopping, patience context.Context) {
	var watching sync.WaitGroup
	stopping, r.halt = context.WithCancel(stopping)
	watching.Go(func() { r.watch(stopping) })
	if r.config.OrderingKey != nil {
		r.newOrdered().run(ctx, stopping, patience)
	} else {
		r.share(ctx, stopping, patience)
	}
	r.halt()
	watching.Wait()
}

// share runs the workers, which share the durable with those of other subscriptions.
func (r *reader) share(ctx, stopping, patience context.Context) {
	var workers, others sync.WaitGroup
	working, end := context.WithCancel(context.WithoutCancel(ctx))
	others.Go(func() { r.beat(working) })
	if r.config.MaxDeliver == Unlimited {
		ctx = consumer.WithFreeNacks(ctx)
	}
	r.output.StayWhile(func() bool { return slices.ContainsFunc(r.workers, (*worker).hasScarce) })
	for _, one := range r.workers {
		workers.Go(func() { one.work(ctx, stopping, patience) })
	}
	workers.Wait()
	end()
	others.Wait()
}

// beat periodically reports the workers' messages as in progress.
func (r *reader) beat(working context.Context) {
	quick := r.config.Batch == 1 && r.config.HandlerTimeout < r.config.AckWait && r.config.MaxDeliver == Unlimited // nothing waits, except in a pause
	for deadline.Sleep(working, r.config.AckWait/3) {
		if quick && !r.output.Gate().IsClosed() {
			continue
		}
		for _, one := range r.workers {
			one.beat()
		}
	}
}

// watchEvery is how often the connection is checked.
const watchEvery = time.Second

// watch logs the loss and recovery of the connection, and permission violations after startup.
func (r *reader) watch(stopping context.Context) {
	heard := r.conn.LastError()
	for deadline.Sleep(stopping, watchEvery) {
		if err := r.conn.LastError(); err != heard {
			heard = err
			if errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), "."+r.config.Stream+"."+r.config.Durable+".") {
				r.log.Fault(err.Error(), "Server refuses something", err, nil)
			}
		}
		var away error
		if !r.conn.IsConnected() {
			away = cmp.Or(r.conn.LastError(), nats.ErrDisconnected)
		}
		r.log.Broker(away)
	}
}

// connection returns a number that changes with each reconnect.
func (r *reader) connection() uint64 { return r.conn.Stats().Reconnects }

// fault logs an error that may recur with each message. It logs nothing if the connection identified by connected
// has been lost, since the outage explains the error.
func (r *reader) fault(connected uint64, text string, err error, fields watermill.LogFields) {
	if r.conn.IsConnected() && r.connection() == connected {
		r.log.Fault(text, text, err, fields)
	}
}

// remadeWithin is how long another process may take to make a durable again, which is how it rewinds one that it can't reset.
const remadeWithin = 2 * time.Second

// ended reports whether err ends this reader, and sets again if a new reader must follow. It looks the durable up,
// because the server announces a deletion only to open requests.
func (r *reader) ended(ctx context.Context, err error) bool {
	if errors.Is(err, nats.ErrConnectionClosed) {
		return true
	}
	if !errors.Is(err, errDeleted) && !errors.Is(err, errNobody) && !errors.Is(err, errSilent) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	stream, err := r.js.Stream(ctx, r.config.Stream)
	if err == nil && stream.CachedInfo().Created.Equal(r.durable.streamMade) {
		held, err := stream.Consumer(ctx, r.config.Durable)
		if errors.Is(err, jetstream.ErrConsumerNotFound) && deadline.Sleep(ctx, remadeWithin) {
			held, err = stream.Consumer(ctx, r.config.Durable)
		}
		if err != nil {
			return errors.Is(err, jetstream.ErrConsumerNotFound)
		}
		if most := held.CachedInfo().Config.MaxWaiting; most > 0 && held.CachedInfo().NumWaiting >= most { // the server does not say it
			r.log.Fault("MaxWaiting", "Durable has as many workers as its MaxWaiting allows; this one gets nothing", nil, watermill.LogFields{"max_waiting": most})
		}
		return false
	}
	if err == nil || isMissing(err) {
		r.again.Store(true)
		return true
	}
	return false
}
