//go:build !nokafka && !norabbitmq

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/outbox"
	kafkasink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// relayed runs a relay until the test ends.
func relayed(t *testing.T, st *memory.Store, to outbox.Sink, onEvent func(context.Context, outbox.Event)) {
	t.Helper()
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{PollMax: 20 * time.Millisecond, OnEvent: onEvent})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = relay.Run(t.Context()) })
	t.Cleanup(running.Wait)
}

// redriveNext dead-letters the next messages of a subscription, closes it, and redrives them.
func redriveNext(t *testing.T, sub message.Subscriber, topic string, count int, to outbox.Sink) {
	t.Helper()
	st := memory.New()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
		return key(string(msg.Payload)), nil
	})})
	require.NoError(t, err)
	router := message.NewDefaultRouter(nil)
	router.AddConsumerHandler("billing", topic, sub, func(*message.Message) error {
		return dedup.Permanent(errors.New("a bug"))
	}).AddMiddleware(billing.Middleware)
	running(t, router)
	var letters []store.StoredLetter
	require.Eventually(t, func() bool {
		letters, _ = st.Letters(t.Context(), "billing", count)
		return len(letters) == count
	}, patience, 10*time.Millisecond)
	require.NoError(t, router.Close())
	require.NoError(t, sub.Close())
	st.Advance(store.Resending)
	for _, letter := range letters {
		_, err := st.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "ann", Why: "fixed"}})
		require.NoError(t, err)
	}
	relayed(t, st, to, nil)
}

// addedByRedrive are the headers that a copy has and its original may lack.
var addedByRedrive = map[string]bool{store.HeaderRedriven: true, "oncebox_redrive": true, "_watermill_message_uuid": true}

func TestRedrive_AKafkaRecordComesBackAsItWas(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 3)
	header := func(name, value string) kgo.RecordHeader { return kgo.RecordHeader{Key: name, Value: []byte(value)} }
	var records []*kgo.Record
	for i, key := range [][]byte{nil, {}, []byte("account-7"), []byte("account-7"), {0, 0, 0, 7}, []byte("a\nb"), make([]byte, 300)} {
		records = append(records, &kgo.Record{Partition: int32(i % 3), Key: key, Value: fmt.Append(nil, i), Headers: []kgo.RecordHeader{
			header("binary", "\x00\xff"), header("lines", "a\n\tb\x7f"), header("a:b", "colon"), header("empty", ""), {Key: "null"},
			header("twice", "1"), header("twice", "\x00"), header("sign_base64", "AP8="), header("\xff", "name"), header("", "no name"),
		}})
	}
	g.produce(records...)
	to, err := kafkasink.New(kafkasink.Config{Brokers: g.brokers})
	require.NoError(t, err)
	t.Cleanup(to.Close)
	redriveNext(t, g.member(nil), g.topic, len(records), to)

	var all []*kgo.Record
	require.Eventually(t, func() bool { all = g.records(); return len(all) == 2*len(records) }, patience, 10*time.Millisecond)
	for _, got := range all {
		i, err := strconv.Atoi(string(got.Value))
		require.NoError(t, err)
		require.Equal(t, records[i].Key, got.Key)
		require.EqualValues(t, i%3, got.Partition)
		var own []kgo.RecordHeader
		for _, one := range got.Headers {
			if !addedByRedrive[one.Key] {
				own = append(own, one)
			}
		}
		require.ElementsMatch(t, records[i].Headers, own)
	}
}

func TestRedrive_AnAMQPMessageComesBackAsItWas(t *testing.T) {
	t.Parallel()
	q, to := makeAMQPQueue(t, nil), openRabbitSink(t, rabbitURL(), nil, nil)
	sent := amqp091.Publishing{
		MessageId: "m-1", ContentType: "text/\nplain", ContentEncoding: "gzip", Type: "\xff", ReplyTo: "answers", AppId: "shop", Priority: 3,
		Body: []byte("1"), Headers: amqp091.Table{
			"_watermill_message_uuid": "another", "lines": "a\nb", "a:b": "colon", "binary": "\x00\xff", "bytes": []byte("text"), "null": nil,
			"sign_base64": "AP8=", "yes": true, "int8": int8(-1), "byte": byte(200), "int16": int16(2), "int32": int32(3), "int64": int64(math.MinInt64),
			"float32": float32(0.1), "float64": 1e-300, "time": time.Unix(1e9, 0), "decimal": amqp091.Decimal{Scale: 2, Value: -1999},
			"table": amqp091.Table{"list": []any{int32(1), "two", amqp091.Table{}}},
		},
	}
	q.send(sent)
	redriveNext(t, q.open(q.config()), q.name, 1, to)

	to.queue = q.name
	var got amqp091.Delivery
	require.Eventually(t, func() bool {
		if taken := to.take(); len(taken) > 0 {
			got = taken[len(taken)-1]
		}
		return got.Headers[store.HeaderRedriven] != nil
	}, patience, 10*time.Millisecond)
	delete(got.Headers, store.HeaderRedriven)
	delete(got.Headers, "oncebox_redrive")
	require.Equal(t, sent, amqp091.Publishing{
		MessageId: got.MessageId, ContentType: got.ContentType, ContentEncoding: got.ContentEncoding, Type: got.Type, ReplyTo: got.ReplyTo,
		AppId: got.AppId, Priority: got.Priority, Body: got.Body, Headers: got.Headers,
	})
}

// The stream still knows the original's ID.
func TestRedrive_ANATSMessageComesBackAsItWas(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	stream := b.stream(b.name, nil)
	id := strings.Repeat("long", 100)
	sent := natsgo.Header{natsgo.MsgIdHdr: {id}, "tab": {"a\tb"}, "binary": {"\x01\xff"}, "twice": {"1", "2"}, "sign_base64": {"AP8="}}
	_, err := b.js.PublishMsg(t.Context(), &natsgo.Msg{Subject: b.name + ".a", Header: sent, Data: []byte("1")})
	require.NoError(t, err)
	sub, err := nats.NewSubscriber(nats.Config{Conn: b.conn, Stream: b.name, Durable: "billing"})
	require.NoError(t, err)
	redriveNext(t, sub, b.name, 1, b.to)

	require.Equal(t, id, b.take(stream, b.name+".a", 2)[1].UUID)
	got, err := stream.GetMsg(t.Context(), 2)
	require.NoError(t, err)
	delete(sent, natsgo.MsgIdHdr)
	for name, values := range sent {
		require.Equal(t, values, got.Header[name], name)
	}
}

func TestRedrive_OtherConsumersAckTheCopyOnEachBroker(t *testing.T) {
	t.Parallel()
	for _, name := range brokers.Built() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := openQueue(t, name, brokers.Environment())
			q.publish("1")
			to, end, err := q.broker.Sink(t.Context())
			require.NoError(t, err)
			t.Cleanup(end)
			sub, err := q.broker.Subscriber(q.topic, reading)
			require.NoError(t, err)
			redriveNext(t, sub, q.topic, 1, to)

			outcome := make(chan consumer.EventKind, 8)
			mails, err := consumer.New(memory.New(), consumer.Config{
				Name: "mails", Key: consumer.Metadata("order_id"), OnEvent: func(_ context.Context, event consumer.Event) { outcome <- event.Kind },
			})
			require.NoError(t, err)
			q.route(mails, func(*message.Message) ([]*message.Message, error) { return nil, nil }, onlyRedriven)
			require.Equal(t, consumer.EventDuplicate, await.Receive(t, patience, outcome, "the copy has not arrived"))
		})
	}
}

// onlyRedriven drops an original whose ack was lost when its subscriber closed.
func onlyRedriven(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		if msg.Metadata.Get(store.HeaderRedriven) == "" {
			return nil, nil
		}
		return next(msg)
	}
}

// awkward returns a text of pieces that some broker or client treats specially.
func awkward(random *rand.Rand, least int) (text string) {
	pieces := []string{" ", "a", "A", "Заказ", "😀", "\u00a0", "\u0085", "%", "%20", "&", "=", "+", ";", ",", "/", `"`, `\`, "@", "#", "*", ">", ".", "$", "(", "{"}
	for range least + random.IntN(4) {
		text += pieces[random.IntN(len(pieces))]
	}
	return text
}

func TestSinks_WhatAnAppendAcceptsArrivesUnchanged(t *testing.T) {
	t.Parallel()
	seed := extent.Seed(t)
	for _, name := range brokers.Built() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q, st, random := openQueue(t, name, brokers.Environment()), memory.New(), rand.New(rand.NewPCG(seed, 0))
			sent := make(map[string]outbox.Message)
			for len(sent) < 100 {
				one := outbox.Message{ID: awkward(random, 1), Topic: q.topic, Key: awkward(random, 0), Headers: make(map[string]string)}
				for range random.IntN(4) {
					one.Headers[awkward(random, 1)] = awkward(random, 0)
				}
				if one.Payload = []byte(strconv.Itoa(len(sent))); sent[one.ID].ID == "" {
					sent[one.ID] = one
					commit(t, st, one)
				}
			}
			to, end, err := q.broker.Sink(t.Context())
			require.NoError(t, err)
			t.Cleanup(end)
			relayed(t, st, to, nil)

			sub, err := q.broker.Subscriber(q.topic, reading)
			require.NoError(t, err)
			t.Cleanup(func() { _ = sub.Close() })
			messages, err := sub.Subscribe(t.Context(), q.topic)
			require.NoError(t, err)
			for arrived := make(map[string]bool); len(arrived) < len(sent); {
				select {
				case msg := <-messages:
					require.Equal(t, string(sent[msg.UUID].Payload), string(msg.Payload), "ID %q", msg.UUID)
					for name, value := range sent[msg.UUID].Headers {
						require.Contains(t, msg.Metadata, name)
						require.Equal(t, value, msg.Metadata[name])
					}
					arrived[msg.UUID] = true
					msg.Ack()
				case <-time.After(patience):
					t.Fatalf("%d of %d have arrived", len(arrived), len(sent))
				}
			}
		})
	}
}

// A topic is the program's choice, and may be one that its broker can't have.
func TestSinks_NoTopicIsTakenForAnOutageOfTheBroker(t *testing.T) {
	t.Parallel()
	for _, name := range brokers.Built() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := openQueue(t, name, brokers.Environment())
			to, end, err := q.broker.Sink(t.Context())
			require.NoError(t, err)
			t.Cleanup(end)
			if owner, is := to.(outbox.Resumer); is {
				require.Eventually(t, func() bool {
					return owner.Resume(t.Context(), outbox.Takeover{Origin: q.topic, Bucket: 3, Epoch: 1}) == nil
				}, patience, 50*time.Millisecond)
			}
			page := outbox.Page{Origin: q.topic, Bucket: 3, Epoch: 1}
			for i, odd := range []string{" a", "..", ".*", ".>", ".>.a", ".a>b", "Заказ", "\u00a0", "/a", "%", strings.Repeat("x", 255-len(q.topic)), ""} {
				one := outgoing(q.topic+odd, "", "1")
				one.Number = int64(i + 1)
				require.NoError(t, one.Validate(store.DefaultMaxMessageBytes))
				page.Messages = append(page.Messages, one)
			}
			for i, err := range to.Publish(t.Context(), page) {
				require.NotEqual(t, "the broker's", fault(err), "%q: %v", page.Messages[i].Topic, err)
			}
		})
	}
}
