package e2e_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/nats"
)

func TestNATS_ExistingDurableWithDangerousSettingsIsRefused(t *testing.T) {
	t.Parallel()
	safe := jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute}
	for field, change := range map[string]func(*jetstream.ConsumerConfig){
		"AckPolicy":         func(c *jetstream.ConsumerConfig) { c.AckPolicy = jetstream.AckNonePolicy },
		"AckWait":           func(c *jetstream.ConsumerConfig) { c.AckWait = time.Second },
		"BackOff":           func(c *jetstream.ConsumerConfig) { c.MaxDeliver, c.BackOff = 5, []time.Duration{time.Second} },
		"MaxAckPending":     func(c *jetstream.ConsumerConfig) { c.MaxAckPending = 3 },
		"MaxDeliver":        func(c *jetstream.ConsumerConfig) { c.MaxDeliver = 5 },
		"FilterSubject":     func(c *jetstream.ConsumerConfig) { c.FilterSubject = "orders.paid" },
		"InactiveThreshold": func(c *jetstream.ConsumerConfig) { c.InactiveThreshold = time.Hour },
		"MemoryStorage":     func(c *jetstream.ConsumerConfig) { c.MemoryStorage = true },
		"Durable":           func(c *jetstream.ConsumerConfig) { c.Name, c.Durable = c.Durable, "" },
		"MaxRequestBatch":   func(c *jetstream.ConsumerConfig) { c.MaxRequestBatch = 9 },
		"PriorityGroups": func(c *jetstream.ConsumerConfig) {
			c.PriorityGroups, c.PriorityPolicy = []string{"fast"}, jetstream.PriorityPolicyOverflow
		},
		"HeadersOnly": func(c *jetstream.ConsumerConfig) { c.HeadersOnly = true },
	} {
		t.Run(field, func(t *testing.T) {
			t.Parallel()
			conn := startNATS(t).connect(t)
			held := safe
			change(&held)
			orders := makeOrders(t, conn)
			orders.publish(t, 2)
			_, err := orders.CreateConsumer(t.Context(), held)
			require.NoError(t, err)

			config := billing(conn)
			config.Concurrency, config.Batch = 4, 10
			_, err = nats.NewSubscriber(config)
			require.ErrorContains(t, err, "check durable billing")
			require.ErrorContains(t, err, field+":")
			require.True(t, conn.IsConnected())
		})
	}
	t.Run("a longer AckWait is accepted", func(t *testing.T) {
		t.Parallel()
		conn := startNATS(t).connect(t)
		held := safe
		held.AckWait = time.Hour
		_, err := makeOrders(t, conn).CreateConsumer(t.Context(), held)
		require.NoError(t, err)
		openNATS(t, billing(conn))
	})
	t.Run("a push durable is refused", func(t *testing.T) {
		t.Parallel()
		conn := startNATS(t).connect(t)
		makeOrders(t, conn)
		js, err := conn.JetStream()
		require.NoError(t, err)
		_, err = js.AddConsumer("ORDERS", &natsgo.ConsumerConfig{
			Durable: "billing", DeliverSubject: "push.billing", AckPolicy: natsgo.AckExplicitPolicy,
		})
		require.NoError(t, err)
		_, err = nats.NewSubscriber(billing(conn))
		require.ErrorIs(t, err, jetstream.ErrNotPullConsumer)
	})
}

// It may have waited for its first message for long, with a program that runs.
func TestNATS_ADurableThatHasDeliveredNothingIsUsedAndWhatItLeavesOutIsTold(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*jetstream.ConsumerConfig)
		says   string
	}{
		"new, of a subject without messages": {func(c *jetstream.ConsumerConfig) {
			c.DeliverPolicy, c.FilterSubject = jetstream.DeliverNewPolicy, "orders.paid"
		}, ""},
		"new, of a subject with messages": {func(c *jetstream.ConsumerConfig) {
			c.DeliverPolicy, c.FilterSubject = jetstream.DeliverNewPolicy, "orders.new"
		}, "messages=5"},
		"last":     {func(c *jetstream.ConsumerConfig) { c.DeliverPolicy = jetstream.DeliverLastPolicy }, "messages=4"},
		"original": {func(c *jetstream.ConsumerConfig) { c.ReplayPolicy = jetstream.ReplayOriginalPolicy }, "ReplayPolicy original"},
		"paused":   {func(c *jetstream.ConsumerConfig) { c.PauseUntil = new(time.Now().Add(time.Hour)) }, "Durable is paused"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn := startNATS(t).connect(t)
			orders := makeOrders(t, conn)
			orders.publish(t, 5)
			held := jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute}
			c.change(&held)
			_, err := orders.CreateConsumer(t.Context(), held)
			require.NoError(t, err)
			config, logged := billing(conn), new(said)
			config.FilterSubject, config.Logger = held.FilterSubject, watermill.NewSlogLogger(slog.New(slog.NewTextHandler(logged, nil)))
			openNATS(t, config)
			if c.says == "" {
				require.Empty(t, logged.String())
			}
			require.Contains(t, logged.String(), c.says)
		})
	}
}

// What it was told to leave out when it was made is behind it.
func TestNATS_ADurableInUseIsKeptWhereverItHasBegun(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	orders.publish(t, 2)
	durable, err := orders.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute, DeliverPolicy: jetstream.DeliverNewPolicy,
	})
	require.NoError(t, err)
	orders.publish(t, 3)
	first, err := durable.Next()
	require.NoError(t, err)
	require.NoError(t, first.DoubleAck(t.Context()))
	messages := subscribe(t, openNATS(t, billing(conn)))
	msg := next(t, messages)
	require.Equal(t, "2", string(msg.Payload))
	msg.Ack()
}

func TestNATS_ADurableWithShortRequestsDelivers(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	orders := makeOrders(t, conn)
	_, err := orders.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute, MaxRequestExpires: 100 * time.Millisecond,
	})
	require.NoError(t, err)
	messages := subscribe(t, openNATS(t, billing(conn)))
	for range 3 {
		orders.publish(t, 1)
		next(t, messages).Ack()
		orders.settled(t)
		time.Sleep(150 * time.Millisecond) // a request ends with nothing
	}
}

func TestNATS_AStreamThatIsMadeAgainIsReadFromItsBeginning(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	var orders ordersStream
	remake := func() {
		if orders.js != nil {
			require.NoError(t, js.DeleteStream(t.Context(), "ORDERS"))
		}
		// The server may find messages of a deleted stream in its folder.
		stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Storage: jetstream.MemoryStorage})
		require.NoError(t, err)
		orders = ordersStream{stream, js}
	}
	remake()
	config := billing(conn)
	config.Concurrency = 3
	messages := subscribe(t, openNATS(t, config))
	for range 3 {
		orders.publish(t, 1)
		next(t, messages).Ack()
		orders.settled(t)
		remake()
	}
	orders.publish(t, 1)
	inWork := next(t, messages)
	remake()
	inWork.Ack()
	orders.publish(t, 2)
	for range 2 {
		next(t, messages).Ack()
	}
	orders.settled(t)
}

func TestNATS_SubscriberNamesAWrongTopic(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	makeOrders(t, conn)
	subscriber := openNATS(t, billing(conn))
	_, err := subscriber.Subscribe(t.Context(), "orders.new")
	require.ErrorContains(t, err, `topic is "orders.new", but durable billing delivers "ORDERS"`)

	require.NoError(t, subscriber.Close())
	require.NoError(t, subscriber.Close(), "closing twice")
	_, err = subscriber.Subscribe(context.Background(), "ORDERS")
	require.ErrorContains(t, err, "subscriber is closed")
}

func TestNATS_ManyProcessesMakeTheDurableAtOnce(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	makeOrders(t, running.connect(t))
	faults := make(chan error, 10)
	for range cap(faults) {
		go func() {
			config := billing(nil)
			config.URL = running.url()
			subscriber, err := nats.NewSubscriber(config)
			if err == nil {
				err = subscriber.Close()
			}
			faults <- err
		}()
	}
	for range cap(faults) {
		require.NoError(t, <-faults)
	}
}
