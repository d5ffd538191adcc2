//go:build !nokafka

package e2e_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

// tapped is a client's network that counts connections and requests. While hold is set, the next end of a transaction waits for it.
type tapped struct {
	dialed   atomic.Int64
	requests [kmsg.MaxKey + 1]atomic.Int64
	hold     atomic.Pointer[func()]
}

type tappedConn struct {
	net.Conn
	by *tapped
}

func (n *tapped) into(c *sink.Config) {
	c.Options = append(c.Options, kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		n.dialed.Add(1)
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		return tappedConn{conn, n}, err
	}))
}

func (c tappedConn) Write(request []byte) (int, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(request[4:]))
	if c.by.requests[key].Add(1); key == kmsg.EndTxn {
		if wait := c.by.hold.Swap(nil); wait != nil {
			(*wait)()
		}
	}
	return c.Conn.Write(request)
}

// takeAll takes all buckets over, under the owner's epoch.
func (o *owner) takeAll() *owner {
	for bucket := range store.Buckets {
		require.NoError(o.of.t, o.Resume(o.of.t.Context(), outbox.Takeover{Origin: o.of.origin, Bucket: bucket, Epoch: o.epoch}))
	}
	return o
}

// round gives each bucket a message at the same time, and returns their results. Its number is the round's times 100, plus its bucket.
func (k *kafkaTopic) round(to outbox.Sink, round int64, edit func(bucket int, one *store.Outgoing)) []error {
	results := make([]error, store.Buckets)
	var sending sync.WaitGroup
	for bucket := range results {
		messages := k.numbered(100*round+int64(bucket), 100*round+int64(bucket))
		if messages[0].Key = fmt.Sprint("account-", bucket); edit != nil {
			edit(bucket, &messages[0])
		}
		sending.Go(func() {
			page := outbox.Page{Origin: k.origin, Bucket: bucket, Epoch: 1, Round: round, Messages: messages}
			for results[bucket] = outbox.ErrNotTried; errors.Is(results[bucket], outbox.ErrNotTried); { // as the relay does
				results[bucket] = to.Publish(k.t.Context(), page)[0]
			}
		})
	}
	sending.Wait()
	return results
}

// stored counts the topic's records, also aborted ones.
func (k *kafkaTopic) stored() (count int) {
	ends, err := k.admin.ListEndOffsets(k.t.Context(), k.topic)
	require.NoError(k.t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(k.brokers...), kgo.ConsumeTopics(k.topic), kgo.KeepControlRecords())
	require.NoError(k.t, err)
	defer client.Close()
	for seen, end := int64(0), ends[k.topic][0].Offset; seen < end && k.t.Context().Err() == nil; {
		for one := range client.PollFetches(k.t.Context()).RecordsAll() {
			if seen++; !one.Attrs.IsControl() {
				count++
			}
		}
	}
	return count
}

func TestKafkaSinks_AllBucketsShareOneProducerAndItsRequests(t *testing.T) {
	t.Parallel()
	const rounds = 10
	for _, exactly := range []bool{false, true} {
		k, network := makeKafkaTopic(t, 1, nil), new(tapped)
		var to outbox.Sink
		if config := k.config(); exactly {
			to = k.owner(1, network.into).takeAll()
		} else {
			network.into(&config)
			plain, err := sink.New(config)
			require.NoError(t, err)
			t.Cleanup(plain.Close)
			to = plain
		}
		network.requests[kmsg.Produce].Store(0)
		for round := range int64(rounds) {
			require.Equal(t, noErrors(store.Buckets), k.round(to, round, nil))
		}
		require.Len(t, k.committed(), rounds*store.Buckets)
		require.LessOrEqual(t, network.dialed.Load(), int64(8))
		require.Less(t, network.requests[kmsg.Produce].Load(), int64(rounds*store.Buckets/2))
	}
}

func TestKafkaExactlyOnce_ANewOwnerAbortsTheOpenTransactionOfAFrozenOne(t *testing.T) {
	t.Parallel()
	k, network := makeKafkaTopic(t, 1, nil), new(tapped)
	former := k.owner(1, network.into) // its transaction outlasts the patience of a takeover
	frozen, thaw, ended := make(chan struct{}), make(chan struct{}), make(chan []error)
	network.hold.Store(new(func() { close(frozen); <-thaw }))
	go func() { ended <- former.publish(0, k.numbered(1, 1)...) }()
	<-frozen
	next := k.owner(2, nil)
	require.Equal(t, noErrors(2), next.publish(0, k.numbered(1, 2)...))
	require.Equal(t, numbersOf(1, 2), k.committed())
	close(thaw)
	require.ErrorIs(t, await.Receive(t, patience, ended, "it waits")[0], outbox.ErrFenced)
	require.Equal(t, numbersOf(1, 2), k.committed())
}

func TestKafkaExactlyOnce_ABucketThatIsLostHoldsUpNoOtherOfItsRound(t *testing.T) {
	t.Parallel()
	for _, isShared := range []bool{false, true} {
		k := makeKafkaTopic(t, 1, nil)
		former := k.owner(1, nil).takeAll()
		neighbour := &kafkaTopic{t: t, brokers: k.brokers, admin: k.admin, topic: makeKafkaTopic(t, 1, nil).topic, origin: "another outbox"}
		theirs := neighbour.owner(1, func(c *sink.Config) { c.Numbers = k.config().Numbers })
		disturb := func(round int64) {
			if isShared {
				require.Equal(t, noErrors(store.Buckets), neighbour.round(theirs.takeAll(), round, nil))
			}
		}
		disturb(0)
		require.Equal(t, noErrors(store.Buckets), k.round(former, 0, nil))
		disturb(1)
		require.Equal(t, noErrors(1), k.owner(2, nil).publish(0, k.numbered(103, 103)...))
		disturb(2)
		results := k.round(former, 1, nil)
		require.ErrorIs(t, results[3], outbox.ErrFenced)
		require.Equal(t, noErrors(store.Buckets-1), slices.Delete(results, 3, 4))
		require.ElementsMatch(t, append(numbersOf(0, 15), numbersOf(100, 115)...), k.committed())
	}
}

// The former owner has been frozen in its own takeover, and so comes second.
func TestKafkaExactlyOnce_WhatAFormerOwnerPublishesAfterATakeOverIsNotSentAgain(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	later, messages := k.owner(2, nil), k.numbered(1, 1)
	require.Equal(t, []error{nil}, k.owner(1, nil).publish(0, messages...))
	results := later.Publish(t.Context(), outbox.Page{Origin: k.origin, Bucket: 3, Epoch: 2, Messages: messages})
	require.ErrorIs(t, results[0], outbox.ErrFenced)
	require.NoError(t, later.Resume(t.Context(), outbox.Takeover{Origin: k.origin, Bucket: 3, Epoch: 2}))
	require.Equal(t, []error{nil, nil}, later.publish(0, k.numbered(1, 2)...))
	require.Equal(t, []string{"1", "2"}, k.committed())
}

// The broker refuses a record for its time, which no setting that the sink reads foretells.
func TestKafkaExactlyOnce_ATopicThatKeepsRefusingSpoilsOneRound(t *testing.T) {
	t.Parallel()
	k, refusing := makeKafkaTopic(t, 1, nil), makeKafkaTopic(t, 1, nil)
	to := k.owner(1, func(c *sink.Config) { c.Options = []kgo.Opt{kgo.WithHooks(postdating(refusing.topic))} }).takeAll()
	spoil := func(bucket int, one *store.Outgoing) {
		if bucket == 5 {
			one.Topic = refusing.topic
		}
	}
	const rounds = 6
	for round := range int64(rounds) {
		results := k.round(to, round, spoil)
		require.ErrorIs(t, results[5], outbox.ErrTopicOutage)
		require.Equal(t, noErrors(store.Buckets-1), slices.Delete(results, 5, 6))
	}
	require.Len(t, k.committed(), rounds*(store.Buckets-1))
	require.LessOrEqual(t, k.stored(), (rounds+1)*(store.Buckets-1))
}

// postdating gives the records of a topic a time that Kafka 4 refuses.
type postdating string

func (p postdating) OnProduceRecordBuffered(record *kgo.Record) {
	if record.Topic == string(p) {
		record.Timestamp = time.Now().Add(24 * time.Hour)
	}
}

func TestKafkaSinks_AMessageThatIsTooLargeIsTheOnlyOneOfItsRoundToFail(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, map[string]*string{"max.message.bytes": new("1000")})
	plain, err := sink.New(k.config())
	require.NoError(t, err)
	t.Cleanup(plain.Close)
	for round, to := range []outbox.Sink{k.owner(1, nil).takeAll(), plain} {
		results := k.round(to, int64(round), func(bucket int, one *store.Outgoing) {
			if bucket == 5 {
				one.Payload = []byte(large())
			}
		})
		require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[5]), "%v", results[5])
		require.Equal(t, noErrors(store.Buckets-1), slices.Delete(results, 5, 6))
		require.Len(t, k.committed(), (round+1)*(store.Buckets-1))
	}
}

// A producer would ask for the topic for a second, while its bucket waits.
func TestKafkaExactlyOnce_AMissingTopicFailsWithoutATransaction(t *testing.T) {
	t.Parallel()
	k, network := makeKafkaTopic(t, 1, nil), new(tapped)
	to, messages, late := k.owner(1, network.into), k.numbered(1, 2), k.topic+"-late"
	messages[0].Topic = late
	network.requests[kmsg.Produce].Store(0)
	results := to.publish(0, messages...)
	require.ErrorIs(t, results[0], outbox.ErrTopicOutage)
	require.ErrorIs(t, results[1], outbox.ErrNotTried, "it has the same key")
	require.Zero(t, network.requests[kmsg.Produce].Load())

	_, err := k.admin.CreateTopic(t.Context(), 1, 1, nil, late)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = k.admin.DeleteTopics(context.WithoutCancel(t.Context()), late) })
	require.Eventually(t, func() bool { return to.publish(0, messages...)[0] == nil }, patience, 50*time.Millisecond)
}

func TestKafkaExactlyOnce_ATopicOfNumbersThatIsDeletedIsMadeAgain(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	to := k.owner(1, func(c *sink.Config) { c.PublishTimeout = defaults.KafkaPublishTimeout })
	require.Equal(t, noErrors(1), to.publish(0, k.numbered(1, 1)...))
	_, err := k.admin.DeleteTopic(t.Context(), k.config().Numbers)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		listed, err := k.admin.ListTopics(t.Context(), k.config().Numbers)
		return err == nil && !listed.Has(k.config().Numbers)
	}, patience, 50*time.Millisecond)
	require.Eventually(t, func() bool { // as the relay does
		err := to.publish(1, k.numbered(2, 2)...)[0]
		if errors.Is(err, outbox.ErrFenced) {
			_ = to.Resume(t.Context(), outbox.Takeover{Origin: k.origin, Bucket: 3, Epoch: 1}) // if it fails, so does the next page
		}
		return err == nil
	}, patience, 50*time.Millisecond)
	require.Equal(t, numbersOf(1, 2), k.committed())
}

func TestKafkaExactlyOnce_ATakeOverThatWaitsForAnotherOutboxSaysSo(t *testing.T) {
	t.Parallel()
	k, network := makeKafkaTopic(t, 1, nil), new(tapped)
	neighbour := &kafkaTopic{t: t, brokers: k.brokers, admin: k.admin, topic: k.topic, origin: "another outbox"}
	theirs, frozen, told := neighbour.owner(1, network.into), make(chan struct{}), make(chan struct{})
	network.hold.Store(new(func() {
		close(frozen)
		select {
		case <-told:
		case <-time.After(patience):
		}
	}))
	ended := make(chan []error)
	go func() { ended <- theirs.publish(0, k.numbered(1, 1)...) }()
	<-frozen
	k.owner(1, func(c *sink.Config) {
		c.Logger = slog.New(slog.NewTextHandler(onLine(func(line []byte) {
			if bytes.Contains(line, []byte("open transaction of another outbox")) {
				close(told)
			}
		}), nil))
	})
	await.Receive(t, patience, told, "nothing was logged")
	require.Equal(t, noErrors(1), <-ended, "its transaction is not aborted")
}

// onLine is a log that is not kept.
type onLine func(line []byte)

func (o onLine) Write(line []byte) (int, error) {
	o(line)
	return len(line), nil
}
