package loop

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
)

// closeTimeout is how long a stop waits for running handlers, as with the other subscribers.
const closeTimeout = 25 * time.Second

// fedWithin is how long after its start a consumer is reported if it has had no call. Nothing tells a missing loop from a quiet topic.
const fedWithin = time.Minute

var (
	errStopped = errors.New("the service has stopped")
	errUnknown = errors.New("the service has no consumer of this name")
)

// connection is one life of a service. It exists from the first call of Deliver, so that calls from before the start keep their order.
type connection struct {
	of            *Broker
	logger        *slog.Logger // nil until a service has connected
	subscriptions *subscription.Set

	mu      sync.Mutex // guards the rest
	readers map[string]*reader
	// refusal is nil while consumers may still subscribe. Then it is what a call for any other gets.
	refusal error
}

var (
	_ feedback.Fed      = (*connection)(nil)
	_ horizon.Pausable  = (*connection)(nil)
	_ destination.Named = (*connection)(nil)
)

func newConnection(of *Broker) *connection {
	return &connection{of: of, subscriptions: subscription.NewSet(closeTimeout), readers: make(map[string]*reader)}
}

// readerOf returns the reader of a consumer, or one that refuses all calls.
func (c *connection) readerOf(name string) *reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := c.readers[name]
	if found == nil {
		found = &reader{calls: make(chan *call), backlog: newBacklog()}
		found.life, found.end = context.WithCancelCause(context.Background())
		if c.refusal != nil {
			found.end(c.refusal)
		} else {
			c.readers[name] = found
		}
	}
	return found
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	told := feedback.SubscriptionOf(ctx)
	r := c.readerOf(told.Consumer)
	return c.subscriptions.Start(ctx, func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		log := subscription.NewLog(watermill.NewSlogLogger(c.logger), watermill.LogFields{"consumer": told.Consumer})
		run := r.open(to, told, output, log)
		return func(ctx, stopping, patience context.Context) {
			defer r.end(errStopped) // the service waits for a loop of Service.Go before it closes its broker
			unfed := time.AfterFunc(fedWithin, func() {
				if !r.isFed.Load() {
					c.logger.WarnContext(ctx, "no loop has delivered a message to this consumer", "consumer", told.Consumer, "within", fedWithin.String(),
						"next", "nothing if its topic is quiet; otherwise start a loop that calls Deliver with this name")
				}
			})
			defer unfed.Stop()
			run(ctx, stopping, patience)
		}, nil
	})
}

// Subscribed refuses the calls for any other consumer; see [feedback.Fed].
func (c *connection) Subscribed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal = errUnknown
	for _, one := range c.readers {
		if !one.opened {
			one.end(errUnknown)
		}
	}
}

func (c *connection) Horizon(context.Context, string) (time.Duration, error) {
	if c.of.Horizon <= 0 {
		return 0, errors.New("the broker's Horizon is missing; it is the longest time after which a message can come again, such as 14 days on Kafka")
	}
	return c.of.Horizon, nil
}

// Backlog names what only the program knows; see [horizon.Pausable].
func (*connection) Backlog(context.Context, string) horizon.Backlog {
	return horizon.Backlog{Limit: "the retention, or any other limit, of the broker that the program's loop reads"}
}

// Destination is that of the sink; see [destination.Named].
func (c *connection) Destination(ctx context.Context) destination.Broker {
	return destination.Of(ctx, c.of.Sink)
}

func (c *connection) Sink(context.Context) (outbox.Sink, error) {
	if c.of.Sink == nil {
		return nil, reach.ErrNoSink
	}
	return c.of.Sink, nil
}

func (c *connection) Close() error {
	err := c.subscriptions.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal = errStopped
	for _, one := range c.readers {
		one.end(errStopped)
	}
	return err
}

func (c *connection) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Is(c.refusal, errStopped)
}
