//go:build !nokafka

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/env/kafkad"
)

// guardedKafka is a broker on which relays log in and have only the rights that they are granted.
type guardedKafka struct {
	*kafkaTopic
	address string
	cables  cables
	next    atomic.Int64 // number of a message
}

// cables are connections that can be cut: a broker asks for a password only when one begins.
type cables struct {
	mu    sync.Mutex // guards conns
	conns []net.Conn
}

func (c *cables) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

// count is how many connections were made since they were cut.
func (c *cables) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.conns)
}

func (c *cables) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

func guardKafka(t *testing.T) *guardedKafka {
	t.Helper()
	server, err := kafkad.Start(t.Context(), kafkad.Config{Dir: t.TempDir(), Guarded: true})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	client, err := kgo.NewClient(kgo.SeedBrokers(server.Address()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	made := &guardedKafka{
		kafkaTopic: &kafkaTopic{t: t, brokers: []string{server.Address()}, admin: kadm.NewClient(client), topic: "orders", origin: uuid.NewString()},
		address:    server.Guarded(),
	}
	for _, topic := range []string{"orders", "secret", "readable"} {
		_, err := made.admin.CreateTopic(t.Context(), 2, 1, nil, topic)
		require.NoError(t, err)
	}
	_, err = made.admin.CreateTopic(t.Context(), 16, 1, map[string]*string{"cleanup.policy": new("compact")}, "oncebox_numbers")
	require.NoError(t, err)
	made.password("right")
	return made
}

// password sets the relay's on the broker. It is asked for where connections are made after that, so they
// are cut once it counts.
func (k *guardedKafka) password(is string) {
	k.t.Helper()
	altered, err := k.admin.AlterUserSCRAMs(k.t.Context(), nil, []kadm.UpsertSCRAM{{User: "relay", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: is}})
	require.NoError(k.t, err)
	require.NoError(k.t, altered["relay"].Err)
	require.Eventually(k.t, func() bool {
		client, err := kgo.NewClient(kgo.SeedBrokers(k.address), kgo.SASL(scram.Auth{User: "relay", Pass: is}.AsSha256Mechanism()))
		if err != nil {
			return false
		}
		defer client.Close()
		return client.Ping(k.t.Context()) == nil
	}, patience, 50*time.Millisecond, "the broker does not know the password")
	k.cables.cut()
}

func (k *guardedKafka) grant(rights ...*kadm.ACLBuilder) {
	k.t.Helper()
	for _, one := range rights {
		_, err := k.admin.CreateACLs(k.t.Context(), one.Allow("User:relay").AllowHosts("*"))
		require.NoError(k.t, err)
	}
}

func write(topics ...string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(topics...).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite, kadm.OpDescribe)
}

// transactions are the rights that the transactional sink needs beside its topics.
func transactions() []*kadm.ACLBuilder {
	return []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("oncebox_numbers").ResourcePatternType(kadm.ACLPatternLiteral).
			Operations(kadm.OpWrite, kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs, kadm.OpCreate),
		kadm.NewACLs().TransactionalIDs("oncebox").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite, kadm.OpDescribe),
	}
}

// relay is the configuration of one that logs in.
func (k *guardedKafka) relay(more ...kgo.Opt) sink.Config {
	return sink.Config{Brokers: []string{k.address}, PublishTimeout: 2 * time.Second, Options: append([]kgo.Opt{
		kgo.SASL(scram.Auth{User: "relay", Pass: "right"}.AsSha256Mechanism()), kgo.Dialer(k.cables.dial),
	}, more...)}
}

// reaches publishes one message until it is stored, as a relay does. Whatever comes before is no
// fault of the message.
func (k *guardedKafka) reaches(to outbox.Sink, topic string, epoch int64) {
	k.t.Helper()
	page := outbox.Page{Origin: k.origin, Bucket: 3, Epoch: epoch, Messages: []store.Outgoing{outgoing(topic, "", "text")}, Inherited: true}
	page.Messages[0].Number = k.next.Add(1)
	for deadline := time.Now().Add(patience); ; <-time.After(100 * time.Millisecond) {
		err := to.Publish(k.t.Context(), page)[0]
		if owner, is := to.(outbox.Resumer); is && errors.Is(err, outbox.ErrFenced) {
			err = owner.Resume(k.t.Context(), outbox.Takeover{Origin: k.origin, Bucket: 3, Epoch: epoch})
			if err == nil {
				continue
			}
		}
		if err == nil {
			return
		}
		require.True(k.t, errors.Is(err, outbox.ErrOutage) || errors.Is(err, outbox.ErrTopicOutage), "%v", err)
		require.True(k.t, time.Now().Before(deadline), "not in time: %v", err)
	}
}

// hears publishes a page until the answer for one of its messages has a text.
func (k *guardedKafka) hears(text string, from outbox.Sink, page outbox.Page, message int) (results []error) {
	k.t.Helper()
	require.Eventually(k.t, func() bool {
		results = from.Publish(k.t.Context(), page)
		return results[message] != nil && strings.Contains(results[message].Error(), text)
	}, patience, 10*time.Millisecond, text)
	return results
}

func TestKafkaSinks_RightsAndPasswordsAreNoFaultOfAMessage(t *testing.T) {
	t.Parallel()
	k := guardKafka(t)
	// A relay that may do nothing yet goes on when it may.
	plain, err := sink.New(k.relay())
	require.NoError(t, err)
	t.Cleanup(plain.Close)
	page := outbox.Page{Messages: []store.Outgoing{outgoing("orders", "", "")}}
	for range 3 {
		err := plain.Publish(t.Context(), page)[0]
		require.True(t, errors.Is(err, outbox.ErrOutage) || errors.Is(err, outbox.ErrTopicOutage), "%v", err)
	}
	k.grant(kadm.NewACLs().Topics("readable").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe))
	k.grant(append(transactions(), write("orders"))...)
	k.reaches(plain, "orders", 0)

	sinks := map[string]outbox.Sink{"at least once": plain}
	for name, more := range map[string][]kgo.Opt{"exactly once": nil, "exactly once, as on Kafka 3.7": {kgo.MaxVersions(kversion.V3_7_0())}} {
		config := k.relay(more...)
		config.IDPrefix += "oncebox-" + name
		var opened *sink.Transactional
		require.Eventually(t, func() bool {
			opened, err = sink.NewTransactional(t.Context(), config)
			return err == nil
		}, patience, 50*time.Millisecond)
		t.Cleanup(opened.Close)
		sinks[name] = opened
	}
	epoch := int64(0)
	for name, to := range sinks {
		epoch++
		k.reaches(to, "orders", epoch)

		// A topic that the relay may not write to holds up nothing else.
		page := outbox.Page{Origin: k.origin, Bucket: 3, Epoch: epoch, Inherited: true}
		for _, forbidden := range []string{"secret", "readable"} {
			page.Messages = nil
			for i, topic := range []string{"orders", forbidden, "orders"} {
				page.Messages = append(page.Messages, outgoing(topic, fmt.Sprint(i), ""))
				page.Messages[i].Number = k.next.Add(1)
			}
			results := k.hears("TOPIC_AUTHORIZATION_FAILED", to, page, 1)
			require.ErrorIs(t, results[1], outbox.ErrTopicOutage, name)
			for _, i := range []int{0, 2} {
				require.True(t, results[i] == nil || errors.Is(results[i], outbox.ErrNotTried), "%s: %v", name, results[i])
			}
			k.reaches(to, "orders", epoch)
		}

		// The password changes on the broker first.
		k.password("changed")
		page.Messages = []store.Outgoing{outgoing("orders", "", "")}
		page.Messages[0].Number = k.next.Add(1)
		results := k.hears("SASL_AUTHENTICATION_FAILED", to, page, 0)
		require.ErrorIs(t, results[0], outbox.ErrOutage, name)
		k.password("right")
		k.reaches(to, "orders", epoch)
	}
}

func TestKafkaSinks_ARelayWhosePasswordIsWrongForAWhileTellsOneOutageAndParksNothing(t *testing.T) {
	t.Parallel()
	k := guardKafka(t)
	k.grant(append(transactions(), write("orders"))...)
	open := func(exactly bool) (to outbox.Sink, err error) {
		if exactly {
			return sink.NewTransactional(t.Context(), k.relay())
		}
		return sink.New(k.relay())
	}
	for _, exactly := range []bool{false, true} {
		var to outbox.Sink
		require.Eventually(t, func() (opened bool) { // the rights may not count yet
			var err error
			to, err = open(exactly)
			return err == nil
		}, patience, 50*time.Millisecond)
		t.Cleanup(to.(interface{ Close() }).Close)
		st, told, before := memory.New(), &told{counts: make(map[outbox.EventKind]int)}, k.count("orders")
		var published atomic.Int64
		var out atomic.Bool
		relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{RetryMax: time.Second, MaxAttempts: 1, OnEvent: func(ctx context.Context, event outbox.Event) {
			switch told.note(ctx, event); event.Kind {
			case outbox.EventPublished:
				published.Add(int64(event.Count))
			case outbox.EventOutage, outbox.EventRecovered:
				out.Store(event.Kind == outbox.EventOutage)
			default:
			}
		}})
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- relay.Run(ctx) }()
		send := func(claim byte) {
			var some []outbox.Message
			for i := range 100 {
				some = append(some, outbox.Message{ID: uuid.NewString(), Topic: "orders", Key: fmt.Sprint(i)})
			}
			unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{claim}, Consumer: store.Consumer{Name: "shop", Retention: time.Hour}})
			require.NoError(t, err)
			require.NoError(t, outbox.Append(unit.Context(t.Context()), st, some...))
			require.NoError(t, unit.Commit(t.Context()))
		}
		send(1)
		// A broker that is slow at first causes outages, its own and the topic's. One recovery ends them all.
		require.Eventually(t, func() bool { return published.Load() >= 100 }, patience, 20*time.Millisecond, "exactly once: %t; events: %v", exactly, told)
		require.Eventually(t, func() bool { return !out.Load() }, patience, 20*time.Millisecond, "no recovery is told")
		outages, recoveries := told.count(outbox.EventOutage), told.count(outbox.EventRecovered)
		// A timeout of a broker that accepts the login is an outage of the topic, which parks. A slow start can
		// cause one, and so can a password that is corrected in mid-page.
		parked := told.count(outbox.EventParked)
		k.password("changed")
		send(2)
		require.Eventually(t, func() bool { return told.count(outbox.EventOutage) > outages }, patience, 20*time.Millisecond)
		tried := k.cables.count()
		require.Eventually(t, func() bool { return k.cables.count() > tried+8 }, patience, 20*time.Millisecond, "the relay does not try again")
		require.Equal(t, recoveries, told.count(outbox.EventRecovered), "nothing gets through")
		require.Equal(t, outages+1, told.count(outbox.EventOutage))
		require.Equal(t, parked, told.count(outbox.EventParked), "a refused login parks nothing")
		k.password("right")
		require.Eventually(t, func() bool { return k.count("orders") >= before+200 }, patience, 20*time.Millisecond)
		require.Zero(t, told.count(outbox.EventDead), "no message is to blame")
		stop()
		require.NoError(t, <-ended)
	}
}

// Kafka calls none of these retriable, and no message is to blame for them.
func TestKafkaSinks_WhatIsTheBrokersTroubleIsNoFaultOfAMessage(t *testing.T) {
	t.Parallel()
	for _, trouble := range []*kerr.Error{kerr.TransactionAbortable, kerr.InvalidTxnState, kerr.UnknownServerError, kerr.PolicyViolation, kerr.ClusterAuthorizationFailed} {
		t.Run(trouble.Message, func(t *testing.T) {
			t.Parallel()
			k := &guardedKafka{kafkaTopic: makeKafkaTopic(t, 1, nil)}
			var left atomic.Int64
			between := meddler{func(request kmsg.Request, answer kmsg.Response) bool {
				asked, is := request.(*kmsg.ProduceRequest)
				if !is || left.Add(-1) < 0 {
					return false
				}
				for _, topic := range asked.Topics {
					one := kmsg.NewProduceResponseTopic()
					one.Topic, one.TopicID = topic.Topic, topic.TopicID
					for _, partition := range topic.Partitions {
						refused := kmsg.NewProduceResponseTopicPartition()
						refused.Partition, refused.ErrorCode = partition.Partition, trouble.Code
						one.Partitions = append(one.Partitions, refused)
					}
					answer.(*kmsg.ProduceResponse).Topics = append(answer.(*kmsg.ProduceResponse).Topics, one)
				}
				return true
			}}
			config := k.config()
			config.PublishTimeout, config.Options = 5*time.Second, []kgo.Opt{kgo.Dialer(between.dial)}
			plain, err := sink.New(config)
			require.NoError(t, err)
			t.Cleanup(plain.Close)
			exact, err := sink.NewTransactional(t.Context(), config)
			require.NoError(t, err)
			t.Cleanup(exact.Close)
			for _, to := range []outbox.Sink{plain, exact} {
				left.Store(0)
				k.reaches(to, k.topic, 1)
				left.Store(3)
				k.reaches(to, k.topic, 1)
				require.Negative(t, left.Load())
			}
			require.Len(t, k.committed(), 4)
		})
	}
}
