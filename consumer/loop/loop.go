// Package loop is for a program that reads its broker with a client of its own. It makes that program's loop the broker of a service,
// which then brings all that it has on any other broker: the stored contract, deferral, redrives, pauses, metrics, the sweeper and the relay.
//
//	feed := &loop.Broker{Horizon: 14 * 24 * time.Hour}
//	s := oncebox.New(oncebox.SQL(pool, postgres.Config{}), oncebox.Config{Broker: feed})
//	oncebox.Handle(s, "billing", "orders", bill)
//
// The loop passes each message to [Broker.Deliver], and acks it after nil. The packages below this one make the delivery for
// amqp091, nats.go and franz-go. docs/existing.md has a loop for each common client.
//
// What only the broker knows stays with the program. The service shows no lag, reports no messages that the broker has deleted, and
// rewinds no group after a restore. Run refuses StartNow, StartAt and Rebuilds.
package loop

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
)

// Broker takes messages from the program. Give a pointer to it to one service at a time. It is safe for concurrent use.
type Broker struct {
	// Horizon is the longest time after which a message can come again, from the broker or from its producer. Claims are kept for a
	// day longer. Kafka's defaults keep a record for up to 14 days. Required for consumers without a Horizon of their own.
	Horizon time.Duration
	// Sink is where the relay publishes, such as one of the packages below outbox/sink. The service leaves it open. Without it, no
	// relay runs and oncebox.Publish fails, unless the service's NoRelay says that another process publishes.
	Sink outbox.Sink

	mu      sync.Mutex
	current *connection // that of the service that is about to start, runs, or has stopped last
}

// Deliver hands a message to the service's consumer of that name. There is one rule: ack the message after nil, and only then. It has
// then taken effect, now or earlier, or the database has it, as a deferred message or as a dead letter.
//
// Deliver waits until the service has started, while the consumer is paused, and through an outage. It returns an error only
//
//   - when ctx has ended, or the service has stopped. The message may still take effect, and its redelivery is then a duplicate,
//   - if the service has no such consumer,
//   - in observe mode, where it runs the handler once and returns its error, as if oncebox were absent.
//
// After an error, leave the loop or have the broker redeliver the message. On Kafka, the commit of a later record would skip it.
//
// Any number of goroutines may call it. The messages of one ordering key run in the order of their calls. At most Concurrency
// messages of a consumer run at once; that defaults to half of the pool's connections, and to at most 16. Observe mode neither
// orders nor limits them.
//
// A consumer takes on up to 32 MiB of messages, and further calls wait. A message whose caller has given up keeps its place, and a
// later call with an equal delivery waits for that one.
//
// The handler gets none of the values of ctx, since a retry may run in another process. So put what it needs, such as a routing key, into
// the delivery's Metadata. The delivery's Topic is not used. Deliver keeps no reference to Payload or Metadata.
func (b *Broker) Deliver(ctx context.Context, name string, delivery consumer.Delivery) error {
	if len(delivery.Payload) == 0 && delivery.Metadata[headers.Marker] != "" {
		return nil
	}
	b.mu.Lock()
	if b.current == nil {
		b.current = newConnection(b)
	}
	to := b.current
	b.mu.Unlock()
	one := &call{ctx: ctx, sent: delivery.Sent, done: make(chan error, 1)}
	one.message = flow.MessageOf(delivery.ID, delivery.OrderingKey, delivery.Payload, delivery.Metadata)
	one.size = sizeOf(one.message)
	own, err := to.readerOf(name).deliver(one)
	if err != nil {
		return fmt.Errorf("consumer %s: deliver: %w", name, err)
	}
	return own
}

// Connect reaches nothing; see [broker.Broker]. It fails while another service has the Broker.
func (b *Broker) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.current == nil || b.current.isClosed() {
		b.current = newConnection(b)
	} else if b.current.logger != nil {
		return nil, errors.New("another service has this loop.Broker; give each its own")
	}
	b.current.logger = service.Logger
	return b.current, nil
}
