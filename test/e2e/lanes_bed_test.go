package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// laneBroker is a kind of topic that has lanes.
type laneBroker struct {
	name string
	// groups says whether several readers can each have all of one topic. Otherwise each gets a copy of it.
	groups bool
	// defers says whether processes that are killed and frozen defer their failures.
	defers bool
	// make replaces the broker's own Make. Optional.
	make func(t *testing.T, topic string)
}

// laneBrokers are the kinds by name. Those of RabbitMQ stand beside its tests.
var laneBrokers = map[string]laneBroker{
	"kafka":  {name: brokers.Kafka, groups: true, defers: true},
	"nats":   {name: brokers.NATS},
	"stream": {name: brokers.SQL, groups: true},
}

// laneBed is a bed whose effects are numbered, with a broker that has lanes. Its orders are called account/number.
type laneBed struct {
	*bed
	kind   laneBroker
	broker brokers.Broker
	topics []string            // all get each message
	sent   map[string][]string // the orders of each account
	total  int
}

// onEachLaneBroker runs a test for each of laneBrokers, with one topic.
func onEachLaneBroker(t *testing.T, test func(b *laneBed)) {
	t.Helper()
	t.Parallel()
	for name, kind := range laneBrokers {
		if !slices.Contains(brokers.Built(), kind.name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(openLanes(t, kind))
		})
	}
}

func openLanes(t *testing.T, kind laneBroker) *laneBed {
	t.Helper()
	broker, err := brokers.Open(t.Context(), kind.name, brokers.Environment())
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	b := &laneBed{bed: setup(t), kind: kind, broker: broker, sent: make(map[string][]string)}
	_, err = b.db.Pool.Exec(t.Context(), `ALTER TABLE `+b.in("effect")+` ADD n bigserial, ADD tx xid8 DEFAULT pg_current_xact_id()`)
	require.NoError(t, err)
	b.addTopic()
	return b
}

func (b *laneBed) in(table string) string { return pgx.Identifier{b.db.Schema, table}.Sanitize() }

func (b *laneBed) addTopic() string {
	b.t.Helper()
	topic := fmt.Sprint(b.db.Schema, "_", len(b.topics))
	if b.kind.make != nil {
		b.kind.make(b.t, topic)
	} else {
		require.NoError(b.t, b.broker.Make(b.t.Context(), topic))
	}
	b.t.Cleanup(func() { assert.NoError(b.t, b.broker.Remove(context.WithoutCancel(b.t.Context()), topic)) })
	b.topics = append(b.topics, topic)
	return topic
}

// accounts are so many names that begin alike.
func accounts(prefix string, count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

// publish stores so many further orders of each account, in turn.
func (b *laneBed) publish(each int, accounts ...string) {
	b.t.Helper()
	var messages []brokers.Message
	for range each {
		for _, account := range accounts {
			order := fmt.Sprint(account, "/", len(b.sent[account]))
			b.sent[account], b.total = append(b.sent[account], order), b.total+1
			messages = append(messages, brokers.Message{Key: account, Headers: map[string]string{"order_id": order}, Payload: []byte(`{}`)})
		}
	}
	for _, topic := range b.topics {
		require.NoError(b.t, b.broker.Publish(b.t.Context(), topic, messages...))
	}
}

func accountOf(msg *message.Message) string {
	account, _, _ := strings.Cut(msg.Metadata.Get("order_id"), "/")
	return account
}

// inLanes reads with four lanes.
func inLanes(batch int) brokers.Reading {
	with := reading
	with.OrderingKey, with.Batch = accountOf, batch
	return with
}

// neverDead lets a consumer retry for longer than any test fails.
func neverDead(config *consumer.Config) { config.MaxAttempts = 1000 }

// laneRouter returns a router with one protected handler.
func laneRouter(sub message.Subscriber, topic string, box consumer.Protector, handle func(*message.Message) error) *message.Router {
	router := message.NewDefaultRouter(watermill.NopLogger{})
	router.AddConsumerHandler("billing", topic, sub, handle).AddMiddleware(box.Middleware)
	return router
}

// route has a topic handled until stop is called.
func (b *laneBed) route(topic string, with brokers.Reading, box consumer.Protector, handle func(*message.Message) error) (stop func()) {
	b.t.Helper()
	sub, err := b.broker.Subscriber(topic, with)
	require.NoError(b.t, err)
	router := laneRouter(sub, topic, box, handle)
	ended := make(chan error, 1)
	go func() { ended <- router.Run(context.WithoutCancel(b.t.Context())) }()
	select {
	case <-router.Running():
	case err := <-ended:
		require.NoError(b.t, err)
	}
	stop = sync.OnceFunc(func() {
		assert.NoError(b.t, router.Close())
		assert.NoError(b.t, <-ended)
		assert.NoError(b.t, sub.Close())
	})
	b.t.Cleanup(stop)
	return stop
}

// book writes the effect of a message.
func (b *laneBed) book(msg *message.Message) error {
	return insert(msg.Context(), b.db.Schema, msg.Metadata.Get("order_id"))
}

// booked waits until so many orders have taken effect whose names begin with prefix.
func (b *laneBed) booked(prefix string, want int) {
	b.t.Helper()
	require.EventuallyWithT(b.t, func(t *assert.CollectT) {
		var count int
		require.NoError(t, b.db.Pool.QueryRow(b.t.Context(),
			`SELECT count(DISTINCT order_id) FROM `+b.in("effect")+` WHERE starts_with(order_id, $1)`, prefix).Scan(&count))
		require.Equal(t, want, count)
	}, patience, 25*time.Millisecond)
}

// inOrder checks that no order was lost, doubled or overtaken by another of its account.
func (b *laneBed) inOrder() {
	b.t.Helper()
	rows, err := b.db.Pool.Query(b.t.Context(), `SELECT order_id FROM `+b.in("effect")+` ORDER BY n`)
	require.NoError(b.t, err)
	orders, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b.t, err)
	got := make(map[string][]string)
	for _, order := range orders {
		account, _, _ := strings.Cut(order, "/")
		got[account] = append(got[account], order)
	}
	require.Equal(b.t, b.sent, got)
	require.Empty(b.t, b.letters())
}
