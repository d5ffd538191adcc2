package e2e_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

func TestNATS_LanesKeepOrderPerKeyThroughFailures(t *testing.T) {
	t.Parallel()
	transactional := func(b *natsBook) message.HandlerFunc {
		return b.consumer(b.db.Pool, retriesSteps).Middleware(bookSteps(b.db.Schema))
	}
	for name, kind := range map[string]struct {
		batch  int
		handle func(*natsBook) message.HandlerFunc
	}{"singly": {1, transactional}, "in batches": {10, transactional}, "leased": {1, leasedSteps}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn := startNATS(t).connect(t)
			b := openNATSBook(t, makeOrders(t, conn))
			b.send(150, 0)
			config := natsInOrder(conn)
			config.Batch, config.MaxAckPending = kind.batch, 50
			defer serve(t, config, kind.handle(b))()
			b.inOrder()
			require.NotEmpty(t, b.orders.state(t).Config.PriorityGroups)
			if kind.batch > 1 {
				require.Less(t, b.db.Counts(t, `SELECT 'all', count(DISTINCT xmin::text)::int FROM %s`, "booking")["all"], b.sent)
			}
		})
	}
}

func leasedSteps(b *natsBook) message.HandlerFunc {
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(b.t, err)
	config := consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), NackDelay: time.Millisecond, Logger: log}
	retriesSteps(&config)
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	require.NoError(b.t, err)
	return payments.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		if err := failStep(msg); err != nil {
			return nil, dedup.NoEffect(err)
		}
		return nil, consumer.Settle(msg.Context(), func(ctx context.Context) error { return bookStep(ctx, b.db.Schema, msg) })
	})
}

func TestNATS_AFailingKeyDelaysNoOtherAndStaysWithItsReader(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.publishSteps(t, "a1", "a2", "b1", "b2")
	config := natsInOrder(conn)
	config.Concurrency, config.AckWait, config.NackDelay = 1, 1500*time.Millisecond, 2*time.Second
	durable := pinnedBilling(time.Minute)
	durable.AckWait = config.AckWait
	orders.makeDurable(t, durable)
	messages := subscribe(t, openNATS(t, config))

	failing := nextStep(t, messages, "a1")
	failing.Payload[0] = 'x'
	failing.Nack()
	nextStep(t, messages, "b1").Ack()
	nextStep(t, messages, "b2").Ack()
	retried := nextStep(t, messages, "a1")
	require.Equal(t, "2", retried.Metadata.Get(nats.MetadataDelivered))
	retried.Ack()
	nextStep(t, messages, "a2").Ack()
	orders.settled(t)
	require.Equal(t, 4, orders.deliveries(t), "a message was nacked at the server, or not kept in progress")
}

func TestNATS_AReaderWithAFullWindowKeepsItsTurnAndBoundsTheReread(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.makeDurable(t, pinnedBilling(2*time.Second))
	orders.publishSteps(t, "a1", "b1", "b2", "b3", "b4")
	config := natsInOrder(conn)
	config.Concurrency, config.MaxAckPending = 2, 3
	messages := subscribe(t, openNATS(t, config))
	held, other := next(t, messages), next(t, messages)
	if string(held.Payload) != "a1" {
		held, other = other, held
	}
	other.Ack()
	nextStep(t, messages, "b2").Ack()

	pinned := orders.state(t).PriorityGroups[0]
	require.Eventually(t, func() bool { return orders.state(t).TimeStamp.Sub(pinned.PinnedTS) > 3*time.Second }, patience, 100*time.Millisecond)
	require.Equal(t, pinned, orders.state(t).PriorityGroups[0])
	require.Equal(t, 3, orders.deliveries(t), "without a consumer, what is acked above the floor counts")
	held.Ack()
	nextStep(t, messages, "b3").Ack()
	nextStep(t, messages, "b4").Ack()
	orders.settled(t)
}

func TestNATS_ARedeliveryDoesNotEnterItsLaneTwice(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.publishSteps(t, "a1", "a2")
	messages := subscribe(t, openNATS(t, natsInOrder(conn)))
	first := nextStep(t, messages, "a1")
	require.NoError(t, conn.Publish("$JS.ACK.ORDERS.billing.1.1.1.0.0", []byte("-NAK"))) // as an earlier process may
	require.Eventually(t, func() bool { return orders.deliveries(t) == 3 }, patience, 5*time.Millisecond)
	orders.publishSteps(t, "a3")
	first.Ack()
	nextStep(t, messages, "a2").Ack()
	nextStep(t, messages, "a3").Ack()
	orders.settled(t)
}

func TestNATS_AMissedDeliveryIsNotOvertaken(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.makeDurable(t, pinnedBilling(time.Minute))
	orders.publishSteps(t, "a1", "a2", "a3")
	config := natsInOrder(conn)
	config.Concurrency, config.MaxAckPending = 1, 1
	messages := subscribe(t, openNATS(t, config))
	first := nextStep(t, messages, "a1")

	request := `{"batch":1,"group":"readers","id":"` + orders.state(t).PriorityGroups[0].PinnedClientID + `"}`
	missed, err := conn.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", []byte(request), patience)
	require.NoError(t, err)
	require.Equal(t, "a2", string(missed.Data))
	first.Ack()
	nextStep(t, messages, "a2").Ack()
	nextStep(t, messages, "a3").Ack()
	orders.settled(t)
}

func TestNATS_LanesReadABacklogLargerThanARequest(t *testing.T) {
	t.Parallel()
	const count = 10
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	for range count {
		_, err := orders.js.Publish(t.Context(), "orders.new", bytes.Repeat([]byte("x"), 1_000_000))
		require.NoError(t, err)
	}
	messages := subscribe(t, openNATS(t, natsInOrder(conn)))
	for range count {
		next(t, messages).Ack()
	}
	orders.settled(t)
	require.Equal(t, count, orders.deliveries(t))
}

func TestNATS_LanesFollowARecreatedStreamAndEndWithTheirDurable(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.publishSteps(t, "a1")
	messages := subscribe(t, openNATS(t, natsInOrder(conn)))
	nextStep(t, messages, "a1").Ack()
	orders.settled(t)

	require.NoError(t, orders.js.DeleteStream(t.Context(), "ORDERS"))
	orders = makeOrders(t, conn)
	orders.publishSteps(t, "a2")
	nextStep(t, messages, "a2").Ack()
	orders.settled(t)

	require.NoError(t, orders.DeleteConsumer(t.Context(), "billing"))
	closedEmpty(t, messages)
}

func TestNATS_AStandbyGoesOnAtTheFloorAfterACleanStop(t *testing.T) {
	t.Parallel()
	for retention, rest := range map[jetstream.RetentionPolicy][]string{
		jetstream.LimitsPolicy:    {"b1", "b2", "c1"}, // c1 was acked above the floor
		jetstream.WorkQueuePolicy: {"b1", "b2"},
		jetstream.InterestPolicy:  {"b1", "b2"},
	} {
		t.Run(retention.String(), func(t *testing.T) {
			t.Parallel()
			conn := startNATS(t).connect(t)
			js, err := jetstream.New(conn)
			require.NoError(t, err)
			stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Retention: retention})
			require.NoError(t, err)
			orders := ordersStream{stream, js}
			orders.makeDurable(t, pinnedBilling(time.Hour))
			orders.publishSteps(t, "a1", "b1", "b2", "c1")
			config := natsInOrder(conn)
			config.Concurrency, config.NackDelay = 1, time.Hour
			reader := openNATS(t, config)
			messages := subscribe(t, reader)
			nextStep(t, messages, "a1").Ack()
			nextStep(t, messages, "b1").Nack()
			standby := subscribe(t, openNATS(t, config))
			nextStep(t, messages, "c1").Ack()

			require.NoError(t, reader.Close())
			var got []string
			for range rest {
				msg := next(t, standby)
				got = append(got, string(msg.Payload))
				msg.Ack()
			}
			require.ElementsMatch(t, rest, got)
			require.Equal(t, "b1", got[0])
			require.Eventually(t, func() bool { // the floor does not pass a message that is deleted
				state := orders.state(t)
				return state.NumAckPending == 0 && state.NumPending == 0
			}, patience, 5*time.Millisecond)
		})
	}
}

func TestNATS_OrderIsSwitchedOnAndOffBesideProcessesWithoutIt(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.publishSteps(t, "a1", "a2", "a3")
	old := subscribe(t, openNATS(t, billing(conn)))
	nextStep(t, old, "a1").Ack()
	running := nextStep(t, old, "a2")

	_, err := nats.NewSubscriber(natsInOrder(conn))
	require.ErrorContains(t, err, "PriorityGroups: OrderingKey needs one")
	orders.makeDurable(t, pinnedBilling(time.Minute))
	_, err = nats.NewSubscriber(billing(conn))
	require.ErrorContains(t, err, "PriorityGroups: it has some: a subscriber without OrderingKey")
	require.Eventually(t, func() bool { return orders.state(t).AckFloor.Stream == 1 }, patience, 5*time.Millisecond)

	ordering := openNATS(t, natsInOrder(conn))
	messages := subscribe(t, ordering)
	again := nextStep(t, messages, "a2")
	running.Nack()
	again.Ack()
	nextStep(t, messages, "a3").Ack()
	orders.settled(t)
	select {
	case msg := <-old:
		require.Fail(t, "a process without OrderingKey got a message", "%s", msg.Payload)
	default:
	}

	back := pinnedBilling(0)
	back.PriorityPolicy, back.PriorityGroups = jetstream.PriorityPolicyNone, nil
	require.NoError(t, ordering.Close())
	orders.makeDurable(t, back)
	orders.publishSteps(t, "a4")
	nextStep(t, old, "a4").Ack()
}

func TestNATS_ADurableWithWhichOrderCannotHoldIsRefused(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	for field, change := range map[string]func(*jetstream.ConsumerConfig){
		"PriorityGroups": func(c *jetstream.ConsumerConfig) { c.PriorityPolicy, c.PinnedTTL = jetstream.PriorityPolicyOverflow, 0 },
		"PinnedTTL":      func(c *jetstream.ConsumerConfig) { c.PinnedTTL = time.Millisecond },
		"MaxDeliver":     func(c *jetstream.ConsumerConfig) { c.MaxDeliver = 100 },
		"ReplayPolicy":   func(c *jetstream.ConsumerConfig) { c.ReplayPolicy = jetstream.ReplayOriginalPolicy },
		"DeliverPolicy": func(c *jetstream.ConsumerConfig) {
			c.DeliverPolicy, c.FilterSubject = jetstream.DeliverLastPerSubjectPolicy, "orders.>"
		},
	} {
		held := pinnedBilling(time.Minute)
		change(&held)
		orders.makeDurable(t, held)
		_, err := nats.NewSubscriber(natsInOrder(conn))
		require.ErrorContains(t, err, field+":")
		require.NoError(t, orders.DeleteConsumer(t.Context(), "billing"))
	}
	config := natsInOrder(conn)
	config.MaxDeliver = 100
	_, err := nats.NewSubscriber(config)
	require.ErrorContains(t, err, "MaxDeliver: 100 is a limit")
}

func TestNATS_OrderNeedsTwoMoreRights(t *testing.T) {
	t.Parallel()
	const reset, unpin = "$JS.API.CONSUMER.RESET.ORDERS.billing", "$JS.API.CONSUMER.UNPIN.ORDERS.billing"
	rights := append(documentedRights(t, "worker"), reset, unpin)
	url, orders := startOrders(t, grant("all", rights...), grant(reset, without(rights, reset)...), grant(unpin, without(rights, unpin)...))
	connect := func(user string) *natsgo.Conn {
		conn, err := natsgo.Connect(url, natsgo.UserInfo(user, user), natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	for _, lacks := range []string{reset, unpin} {
		_, err := nats.NewSubscriber(natsInOrder(connect(lacks)))
		require.ErrorIs(t, err, natsgo.ErrPermissionViolation)
		require.ErrorContains(t, err, "may not publish to "+lacks)
	}

	conn := connect("all")
	orders.publishSteps(t, "a1")
	reader := openNATS(t, natsInOrder(conn))
	running := nextStep(t, subscribe(t, reader), "a1")
	before := orders.state(t)
	openNATS(t, natsInOrder(conn))
	require.Equal(t, before.PriorityGroups, orders.state(t).PriorityGroups, "the check of rights has unpinned the reader")
	require.Equal(t, 1, orders.state(t).NumAckPending, "the check of rights has reset the durable")
	running.Ack()
	require.NoError(t, reader.Close())
	orders.settled(t)
	require.Empty(t, orders.state(t).PriorityGroups[0].PinnedClientID)
	require.NoError(t, conn.LastError())
}

// The test answers in the place of JetStream, with an older level.
func TestNATS_OrderIsRefusedOnAServerThatCannotReset(t *testing.T) {
	t.Parallel()
	running := ownnats.JetStream(t, func(o *server.Options) { o.JetStream = false })
	conn, err := natsgo.Connect(running.ClientURL())
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	_, err = conn.Subscribe("$JS.API.STREAM.INFO.ORDERS", func(request *natsgo.Msg) {
		_ = request.Respond([]byte(`{"config":{"name":"ORDERS","metadata":{"_nats.level":"2"}}}`)) // a check of rights wants none
	})
	require.NoError(t, err)
	_, err = nats.NewSubscriber(natsInOrder(conn))
	require.ErrorContains(t, err, "OrderingKey: needs NATS 2.14")
}
