package e2e_test

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmjetstream "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/jetstream"
	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// stampedNATS reads messages as pkg/nats does, and keeps when the stream stored them.
type stampedNATS struct{}

func (stampedNATS) Unmarshal(sent *natsgo.Msg) (*message.Message, error) {
	msg, err := new(wmnats.NATSMarshaler).Unmarshal(sent)
	if err != nil {
		return nil, err
	}
	at, err := sent.Metadata()
	if err != nil {
		return nil, err
	}
	msg.Metadata.Set(nats.MetadataTimestamp, at.Timestamp.UTC().Format(time.RFC3339Nano))
	return msg, nil
}

func natsStamp(msg *message.Message) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, msg.Metadata.Get(nats.MetadataTimestamp))
	return at
}

// safeNATSAdapter is pkg/nats with the settings that the middleware needs, on a durable that is there.
func safeNATSAdapter(url, stream, durable string, logger watermill.LoggerAdapter) (*wmnats.Subscriber, error) {
	return wmnats.NewSubscriber(wmnats.SubscriberConfig{
		URL: url, QueueGroupPrefix: "billing", AckWaitTimeout: 2 * time.Minute, Unmarshaler: stampedNATS{},
		JetStream: wmnats.JetStreamConfig{
			DurablePrefix:    durable,
			SubscribeOptions: []natsgo.SubOpt{natsgo.Bind(stream, durable), natsgo.ManualAck()},
		},
	}, logger)
}

// anyMessage lets pkg/jetstream read the messages of any producer.
type anyMessage struct{}

func (anyMessage) Unmarshal(msg jetstream.Msg) (*message.Message, error) { return nats.Unmarshal(msg) }

// safeJetStreamAdapter is pkg/jetstream with the settings that the middleware needs, on a durable that is
// there.
func safeJetStreamAdapter(url, durable string, logger watermill.LoggerAdapter) (*wmjetstream.Subscriber, error) {
	return wmjetstream.NewSubscriber(wmjetstream.SubscriberConfig{
		URL: url, Logger: logger, AckWaitTimeout: 2 * time.Minute, Unmarshaler: anyMessage{},
		ResourceInitializer: wmjetstream.ExistingConsumer(func(string, string) jetstream.ConsumerConfig {
			return jetstream.ConsumerConfig{Name: durable}
		}, ""),
		ConsumeOptions: []jetstream.PullConsumeOpt{jetstream.PullMaxMessages(1)},
	})
}

// followDurable makes a durable for consumer/nats at the place that another one has reached.
func followDurable(conn *natsgo.Conn, stream, old, durable string, ackWait time.Duration) error {
	js, err := conn.JetStream()
	if err != nil {
		return err
	}
	reached, err := js.ConsumerInfo(stream, old)
	if err != nil {
		return err
	}
	_, err = js.AddConsumer(stream, &natsgo.ConsumerConfig{
		Durable: durable, FilterSubject: reached.Config.FilterSubject, AckPolicy: natsgo.AckExplicitPolicy, AckWait: ackWait,
		DeliverPolicy: natsgo.DeliverByStartSequencePolicy, OptStartSeq: reached.AckFloor.Stream + 1,
	})
	return err
}

// connectNATS connects to the server that tests share.
func connectNATS(t *testing.T) *natsgo.Conn {
	t.Helper()
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"))
	require.NoError(t, err, "ONCEBOX_NATS_URL must name a NATS; run `make test`")
	t.Cleanup(conn.Close)
	return conn
}

// addDurable makes the durable that a release reads.
func addDurable(t *testing.T, stream string, config *natsgo.ConsumerConfig) {
	t.Helper()
	js, err := connectNATS(t).JetStream()
	require.NoError(t, err)
	config.AckPolicy, config.AckWait = natsgo.AckExplicitPolicy, reading.Back
	_, err = js.AddConsumer(stream, config)
	require.NoError(t, err)
}

// A push durable can't become a pull durable, so there is a second one.
func TestChangeOver_FromWatermillNATS(t *testing.T) {
	after := ownRelease(brokers.NATS)
	after.prepare = func(t *testing.T, topic string) {
		require.NoError(t, followDurable(connectNATS(t), topic, "pushed", "billing", reading.Back))
	}
	changeOver(t, brokers.NATS, watermillNATS("pushed"), after)
}

// watermillNATS reads by pkg/nats.
func watermillNATS(durable string) release {
	return release{
		prepare: func(t *testing.T, topic string) {
			addDurable(t, topic, &natsgo.ConsumerConfig{Durable: durable, DeliverSubject: "deliver." + topic, DeliverGroup: "billing", MaxAckPending: 10})
		},
		subscriber: func(topic string) (message.Subscriber, error) {
			return safeNATSAdapter(os.Getenv("ONCEBOX_NATS_URL"), topic, durable, watermill.NopLogger{})
		},
		stamp: natsStamp,
	}
}

// The process that has made a durable would delete it at its end.
func TestNATS_AKilledAdapterLeavesItsDurableToThoseThatBind(t *testing.T) {
	made := release{subscriber: func(string) (message.Subscriber, error) {
		return wmnats.NewSubscriber(wmnats.SubscriberConfig{
			URL: os.Getenv("ONCEBOX_NATS_URL"), QueueGroupPrefix: "billing",
			JetStream: wmnats.JetStreamConfig{DurablePrefix: "billing", SubscribeOptions: []natsgo.SubOpt{natsgo.ManualAck()}},
		}, watermill.NopLogger{})
	}}
	if serves(t, map[string]release{before: made, after: watermillNATS("billing")}) {
		return
	}
	t.Parallel()
	q := openQueue(t, brokers.NATS, brokers.Environment())
	js, err := connectNATS(t).JetStream()
	require.NoError(t, err)
	for i, name := range []string{before, after} {
		one := q.start(name, "")
		q.publish(numbered(10 * (i + 1))[10*i:]...)
		require.Eventually(t, func() bool {
			durable, err := js.ConsumerInfo(q.topic, "billing")
			return err == nil && durable.AckFloor.Stream == uint64(10*(i+1))
		}, patience, 20*time.Millisecond)
		one.End(syscall.SIGKILL)
		require.Eventually(t, func() bool { // or the next message is pushed to the dead process
			durable, err := js.ConsumerInfo(q.topic, "billing")
			return err == nil && !durable.PushBound
		}, patience, 20*time.Millisecond)
	}
	durable, err := js.ConsumerInfo(q.topic, "billing")
	require.NoError(t, err)
	require.EqualValues(t, 20, durable.Delivered.Consumer, "it went on where it was")
	q.onceEach(numbered(20)...)
}

// A pull durable is the old processes' and the new ones'.
func TestChangeOver_FromWatermillJetStream(t *testing.T) {
	changeOver(t, brokers.NATS, watermillJetStream, ownRelease(brokers.NATS))
}

var watermillJetStream = release{
	prepare: func(t *testing.T, topic string) { addDurable(t, topic, &natsgo.ConsumerConfig{Durable: "billing"}) },
	subscriber: func(topic string) (message.Subscriber, error) {
		return safeJetStreamAdapter(os.Getenv("ONCEBOX_NATS_URL"), "billing", watermill.NopLogger{})
	},
	stamp: natsStamp,
}

// A work queue has one durable for each subject: the next can be made when the first is gone.
func TestNATS_AWorkQueueIsTakenOverFromTheAdapter(t *testing.T) {
	t.Parallel()
	conn := startNATS(t).connect(t)
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Retention: jetstream.WorkQueuePolicy})
	require.NoError(t, err)
	old, err := conn.JetStream()
	require.NoError(t, err)
	_, err = old.AddConsumer("ORDERS", &natsgo.ConsumerConfig{Durable: "pushed", DeliverSubject: "deliver.orders", DeliverGroup: "billing", AckPolicy: natsgo.AckExplicitPolicy})
	require.NoError(t, err)
	adapter, err := safeNATSAdapter(conn.ConnectedUrl(), "ORDERS", "pushed", watermill.NopLogger{})
	require.NoError(t, err)
	// The adapter closes a channel to which it may be sending: it goes on after the test.
	before, err := adapter.Subscribe(context.WithoutCancel(t.Context()), "orders.new")
	require.NoError(t, err)
	for _, number := range []string{"1", "2", "3"} {
		_, err = js.Publish(t.Context(), "orders.new", []byte(number))
		require.NoError(t, err)
	}
	next(t, before).Ack()
	inWork := next(t, before)

	_, err = nats.NewSubscriber(billing(conn))
	require.ErrorContains(t, err, "workqueue")
	require.NoError(t, js.DeleteConsumer(t.Context(), "ORDERS", "pushed"))
	after := subscribe(t, openNATS(t, billing(conn)))
	for _, number := range []string{string(inWork.Payload), "3"} {
		msg := next(t, after)
		require.Equal(t, number, string(msg.Payload))
		msg.Ack()
	}
}
