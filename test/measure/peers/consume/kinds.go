package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// kind is a way to handle orders.
type kind struct {
	key, name string
	// share is how many messages it gets for one of the plain handler, so that turns take about as long.
	share int
	// idle says that its latency is measured, too.
	idle bool
	// add adds the handler to the router of a turn. What needs no router sets the turn's run instead.
	add func(t *turn, router *message.Router) error
	// twins says that -lanes and -defer add it once more, with those.
	twins bool
}

// The first one is what the others are compared with.
var kinds = []kind{
	{"plain", "plain handler on watermill-kafka", 1, true, addPlain(watermillSubscriber), false},
	{"ours", "plain handler on consumer/kafka", 1, false, addPlain(oursSubscriber(1)), false},
	{"single", "oncebox, one by one", 1, true, addClaimed(1, insert), true},
	{"batch", "oncebox, Batch: 100", 4, true, addClaimed(100, insert), true},
	{"queued", "oncebox, Batch: 100, postgres.Queue", 8, false, addClaimed(100, queueInsert), true},
	{"copy", "oncebox, Batch: 1000, HandleAll with COPY", 16, false, addCopy(1000), true},
	{"untyped", "oncebox, Batch: 100, key and fingerprint from JSON", 4, false, addUntyped(100), false},
	{"typed", "the same as a typed handler of a service", 4, false, addTyped(100, handleEach), false},
}

func names(all []kind) []string {
	keys := make([]string, len(all))
	for i, k := range all {
		keys[i] = k.key
	}
	return keys
}

const insertInvoice = `INSERT INTO invoice (order_id, amount, body) VALUES ($1, $2, $3)`

// values are the row of a message.
func values(msg *message.Message) []any {
	return []any{msg.Metadata.Get(orderID), int64(42), string(msg.Payload)}
}

// addPlain adds a handler as one writes it without protection: BEGIN, INSERT, COMMIT.
func addPlain(subscribe func(t *turn) (message.Subscriber, error)) func(t *turn, router *message.Router) error {
	return func(t *turn, router *message.Router) error {
		sub, err := subscribe(t)
		if err != nil {
			return err
		}
		router.AddConsumerHandler(t.group, t.topic, sub, func(msg *message.Message) error {
			err := pgx.BeginFunc(msg.Context(), t.pool, func(tx pgx.Tx) error {
				_, err := tx.Exec(msg.Context(), insertInvoice, values(msg)...)
				return err
			})
			if err == nil {
				t.committed()
			}
			return err
		})
		return nil
	}
}

func watermillSubscriber(t *turn) (message.Subscriber, error) {
	return t.WatermillSubscriber(t.group, 0)
}

func oursSubscriber(batch int) func(t *turn) (message.Subscriber, error) {
	return func(t *turn) (message.Subscriber, error) {
		return kafka.NewSubscriber(kafka.Config{Brokers: t.Brokers, Group: t.group, Batch: batch, Concurrency: t.lanes, Logger: bed.Quiet})
	}
}

// addClaimed adds a handler inside the transaction of its claim, which up to so many messages share.
func addClaimed(batch int, handle message.NoPublishHandlerFunc) func(t *turn, router *message.Router) error {
	return func(t *turn, router *message.Router) error {
		billing, sub, err := t.wire(batch)
		if err != nil {
			return err
		}
		router.AddConsumerHandler(t.group, t.topic, sub, handle).AddMiddleware(billing.Middleware)
		return nil
	}
}

// insert is the plain handler's statement, in the transaction that is there.
func insert(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), insertInvoice, values(msg)...)
	return err
}

// queueInsert does not wait for an answer.
func queueInsert(msg *message.Message) error {
	return postgres.Queue(msg.Context(), insertInvoice, values(msg)...)
}

// addCopy adds a handler for all messages of a batch.
func addCopy(batch int) func(t *turn, router *message.Router) error {
	return func(t *turn, router *message.Router) error {
		billing, sub, err := t.wire(batch)
		if err != nil {
			return err
		}
		router.AddConsumerHandler(t.group, t.topic, sub, billing.HandleAll(copyAll))
		return nil
	}
}

func copyAll(ctx context.Context, messages []*message.Message) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	rows := pgx.CopyFromSlice(len(messages), func(i int) ([]any, error) { return values(messages[i]), nil })
	_, err = tx.CopyFrom(ctx, pgx.Identifier{"invoice"}, []string{"order_id", "amount", "body"}, rows)
	return err
}

// wire returns the consumer of a turn, and its subscriber.
func (t *turn) wire(batch int) (*consumer.Consumer, message.Subscriber, error) {
	billing, err := t.consumer()
	if err != nil {
		return nil, nil, err
	}
	sub, err := oursSubscriber(batch)(t)
	if err == nil && t.deferred {
		sub, err = billing.Defer(sub, consumer.DeferConfig{})
	}
	return billing, sub, err
}

// consumer returns that of the turn, which tells of each message that it has committed.
func (t *turn) consumer() (*consumer.Consumer, error) {
	st, err := postgres.New(t.pool, postgres.Config{Schema: t.schema})
	if err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	if t.key == nil {
		t.key = consumer.Metadata(orderID)
	}
	return consumer.New(st, consumer.Config{
		Name: "billing", Key: t.key, Fingerprint: t.fingerprint, Concurrency: cmp.Or(t.lanes, t.workers), Retention: 15 * 24 * time.Hour, OnEvent: t.count,
	})
}

func (t *turn) count(_ context.Context, e consumer.Event) {
	if e.Kind == consumer.EventClaimed {
		t.committed()
	}
}
