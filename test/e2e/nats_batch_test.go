package e2e_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/store/memory"
)

// inBatches is billing with messages that share transactions.
func inBatches(conn *natsgo.Conn) nats.Config {
	config := billing(conn)
	config.Batch = 100
	return config
}

// serve has a subscriber's messages handled as a router does, until stop is called.
func serve(t *testing.T, config nats.Config, handle message.HandlerFunc) (stop func()) {
	t.Helper()
	subscriber := openNATS(t, config)
	ctx, end := context.WithCancel(t.Context())
	messages, err := subscriber.Subscribe(ctx, "ORDERS")
	require.NoError(t, err)
	var handlers sync.WaitGroup
	handlers.Go(func() {
		for msg := range messages {
			handlers.Go(func() {
				if _, err := handle(msg); err != nil {
					msg.Nack()
					return
				}
				msg.Ack()
			})
		}
	})
	return func() {
		end()
		handlers.Wait()
	}
}

// inMemory is a consumer without a database.
func inMemory(t *testing.T) *consumer.Consumer {
	t.Helper()
	box, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Logger: log, OuterCodePassesThrough: true})
	require.NoError(t, err)
	return box
}

// transactions counts the transactions that effects were committed in.
func (b *bed) transactions() int {
	b.t.Helper()
	return b.db.Counts(b.t, `SELECT 'all', count(DISTINCT xmin::text)::int FROM %s`, "effect")["all"]
}

func (o ordersStream) publishOrders(t *testing.T, orders ...string) {
	t.Helper()
	for _, order := range orders {
		o.publishOrder(t, order)
	}
}

// deliveries counts those of all messages.
func (o ordersStream) deliveries(t *testing.T) int {
	t.Helper()
	return int(o.state(t).Delivered.Consumer)
}

// It does not run beside the other tests: a batch ends after a second, so their load would add transactions.
func TestNATS_OnePoisonMessageAmongAHundredCostsItsNeighboursNothing(t *testing.T) {
	b := setup(t)
	conn := startNATS(t).connect(t)
	stream := makeOrders(t, conn)
	stream.publishOrders(t, numbered(101)...)
	box := b.consumer(b.db.Pool, func(config *consumer.Config) { config.MaxAttempts, config.OuterCodePassesThrough = 3, true })
	stop := serve(t, inBatches(conn), box.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if _, err := b.write(msg); err != nil || msg.Metadata.Get("order_id") != "order-50" {
			return nil, err
		}
		return nil, errors.New("poison")
	}))
	stream.settled(t)
	stop()
	b.onceEach(append(numbered(50), numbered(101)[51:]...)...)
	require.Equal(t, map[string]int{"exhausted": 1}, b.letters())
	require.Equal(t, map[string]int{"transient": 3}, b.attempts(), "the others have none")
	require.Less(t, b.transactions(), 20)
	require.Equal(t, 101+2, stream.deliveries(t), "only the poison came again")
}

func TestNATS_ShutdownInMidBatchLosesNothingAndLeavesNothingHanging(t *testing.T) {
	t.Parallel()
	b := setup(t)
	conn := startNATS(t).connect(t)
	stream := makeOrders(t, conn)
	stream.publishOrders(t, numbered(101)...)
	box := b.consumer(b.db.Pool, func(config *consumer.Config) { config.OuterCodePassesThrough = true })
	inMid, stopping := make(chan struct{}), make(chan struct{})
	config := inBatches(conn)
	config.AckWait = time.Hour // what hangs is not delivered again
	stop := serve(t, config, box.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if msg.Metadata.Get("order_id") == "order-50" {
			close(inMid)
			<-stopping
		}
		return b.write(msg)
	}))
	<-inMid
	time.AfterFunc(50*time.Millisecond, func() { close(stopping) })
	stop()
	done := b.claims()
	require.Less(t, done, 101, "no further handler begins")
	require.Greater(t, done, 50, "what is done counts")

	stop = serve(t, config, box.Middleware(b.write))
	stream.settled(t)
	stop()
	b.onceEach(numbered(101)...)
	require.Empty(t, b.attempts())
}

func TestNATS_AMessageThatComesAloneIsHandedOverWithoutAnotherTrip(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	conn := running.connect(t)
	stream := makeOrders(t, running.connect(t))
	handled := make(chan uint64, 1)
	stop := serve(t, inBatches(conn), inMemory(t).Middleware(func(*message.Message) ([]*message.Message, error) {
		handled <- conn.Stats().OutMsgs
		return nil, nil
	}))
	defer stop()
	for _, order := range numbered(5) { // from the second on more could come
		require.Eventually(t, func() bool { return stream.state(t).NumWaiting == 1 }, patience, time.Millisecond)
		asked := conn.Stats().OutMsgs
		stream.publishOrder(t, order)
		require.Equal(t, asked, <-handled)
	}
}

func TestNATS_MessagesOfABatchWaitForOneAnswerToTheirAcks(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	conn := running.connect(t)
	stream := makeOrders(t, running.connect(t))
	stream.publishOrders(t, numbered(101)...)
	stop := serve(t, inBatches(conn), inMemory(t).Middleware(failsInBatches(nil)))
	stream.settled(t)
	stop()
	require.Less(t, conn.Stats().InMsgs, uint64(101+30))
}

// failsInBatches handles each of some orders only when it comes alone.
func failsInBatches(alone func(), some ...string) message.HandlerFunc {
	var failed sync.Map
	return func(msg *message.Message) ([]*message.Message, error) {
		order := msg.Metadata.Get("order_id")
		if !slices.Contains(some, order) {
			return nil, nil
		}
		if _, again := failed.LoadOrStore(order, true); !again {
			return nil, errors.New("not in a batch")
		}
		alone()
		return nil, nil
	}
}

func TestNATS_MessagesBehindSlowOnesStayWithTheirWorker(t *testing.T) {
	t.Parallel()
	slow := func(takes time.Duration) func() { return func() { <-time.After(takes) } }
	for name, row := range map[string]struct {
		handlerTimeout time.Duration
		handler        message.HandlerFunc
	}{
		"one that takes longer than AckWait": {time.Minute, failsInBatches(slow(2500*time.Millisecond), "order-2")},
		"all together take longer": {900 * time.Millisecond, func(*message.Message) ([]*message.Message, error) {
			slow(300 * time.Millisecond)()
			return nil, nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn := startNATS(t).connect(t)
			stream := makeOrders(t, conn)
			stream.publishOrders(t, numbered(8)...)
			config := inBatches(conn)
			config.AckWait, config.HandlerTimeout = time.Second, row.handlerTimeout
			config.Concurrency = 2 // the other one would get what its AckWait is over for
			stop := serve(t, config, inMemory(t).Middleware(row.handler))
			stream.settled(t)
			stop()
			require.Equal(t, 8, stream.deliveries(t))
		})
	}
}

func TestNATS_MessagesBehindAHungHandlerGoToAnotherWorker(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	stream := makeOrders(t, conn)
	stream.publishOrders(t, numbered(6)...)
	config := inBatches(conn)
	config.AckWait, config.HandlerTimeout = 3*time.Second, time.Second
	hangs, goOn := make(chan struct{}), make(chan struct{})
	stop := serve(t, config, inMemory(t).Middleware(failsInBatches(func() {
		close(hangs)
		<-goOn
	}, "order-2")))
	<-hangs
	config.Batch = 1
	messages := subscribe(t, openNATS(t, config))
	for _, order := range numbered(6)[3:] { // before that of the handler, whose AckWait must run out
		msg := next(t, messages)
		require.Equal(t, order, msg.Metadata.Get("order_id"))
		msg.Ack()
	}
	close(goOn)
	stream.settled(t)
	stop()
}

func TestNATS_BatchesGoOnWhereMaxAckPendingIsReached(t *testing.T) {
	t.Parallel()
	const count = 500
	conn := startNATS(t).connect(t)
	stream := makeOrders(t, conn)
	stream.publishOrders(t, numbered(count)...)
	var stops []func()
	for range 4 {
		config := inBatches(conn)
		config.Batch, config.MaxAckPending = 20, 25
		stops = append(stops, serve(t, config, inMemory(t).Middleware(failsInBatches(nil))))
	}
	stream.settled(t)
	for _, stop := range stops {
		stop()
	}
	require.Equal(t, count, stream.deliveries(t), "none has waited for its AckWait")
}

func TestNATS_AHeaderNamedStatusIsTheProducers(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	stream := makeOrders(t, conn)
	paid := natsgo.NewMsg("orders.paid")
	paid.Header.Set("Status", "404")
	_, err := stream.js.PublishMsg(t.Context(), paid)
	require.NoError(t, err)
	msg := next(t, subscribe(t, openNATS(t, billing(conn))))
	require.Equal(t, "404", msg.Metadata.Get("Status"))
	msg.Ack()
	stream.settled(t)
}
