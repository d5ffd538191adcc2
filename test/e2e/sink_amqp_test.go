//go:build !norabbitmq

package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/env/rabbitd"
)

// rabbitSink is a sink and a queue of its own that it publishes to.
type rabbitSink struct {
	*sink.Sink
	t       *testing.T
	channel *amqp091.Channel
	queue   string
}

func openRabbitSink(t *testing.T, url string, arguments amqp091.Table, change func(*sink.Config)) *rabbitSink {
	t.Helper()
	conn, err := amqp091.Dial(url)
	require.NoError(t, err, "ONCEBOX_AMQP_URL must name a RabbitMQ; run `make test/all`")
	t.Cleanup(func() { _ = conn.Close() })
	channel, err := conn.Channel()
	require.NoError(t, err)
	opened := &rabbitSink{t: t, channel: channel, queue: "sink-" + uuid.NewString()}
	_, err = channel.QueueDeclare(opened.queue, true, false, false, false, arguments)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = channel.QueueDelete(opened.queue, false, false, false) })
	config := sink.Config{URL: url, PublishTimeout: 20 * time.Second}
	if change != nil {
		change(&config)
	}
	opened.Sink, err = sink.New(config)
	require.NoError(t, err)
	t.Cleanup(opened.Close)
	return opened
}

func rabbitURL() string { return os.Getenv("ONCEBOX_AMQP_URL") }

// publish sends messages as one page.
func (r *rabbitSink) publish(messages ...store.Outgoing) []error {
	return r.Publish(r.t.Context(), outbox.Page{Messages: messages})
}

// to is a message of a key to the queue.
func (r *rabbitSink) to(key, payload string) store.Outgoing { return outgoing(r.queue, key, payload) }

// take empties the queue.
func (r *rabbitSink) take() (deliveries []amqp091.Delivery) {
	r.t.Helper()
	for {
		one, found, err := r.channel.Get(r.queue, true)
		require.NoError(r.t, err)
		if !found {
			return deliveries
		}
		deliveries = append(deliveries, one)
	}
}

func (r *rabbitSink) payloads() (payloads []string) {
	for _, one := range r.take() {
		payloads = append(payloads, string(one.Body))
	}
	return payloads
}

func TestAMQPSink_AMessageKeepsItsIdentity(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), nil, nil)
	one := to.to("account-7", "text")
	one.Headers = map[string]string{"colour": "red", "amqp_type": "issued", "amqp_redelivered": "true"}
	require.Equal(t, []error{nil}, to.publish(one))
	found := to.take()
	require.Len(t, found, 1)
	require.EqualValues(t, amqp091.Persistent, found[0].DeliveryMode)
	require.Equal(t, "issued", found[0].Type)
	read, err := amqp.Unmarshal(found[0])
	require.NoError(t, err)
	require.Equal(t, one.ID, read.UUID)
	require.Equal(t, one.ID, read.Metadata.Get(amqp.MetadataMessageID))
	require.Equal(t, "red", read.Metadata.Get("colour"))
	require.Equal(t, "account-7", read.Metadata.Get(sink.HeaderKey))
	require.Equal(t, "false", read.Metadata.Get(amqp.MetadataRedelivered))
}

func TestAMQPSink_WhatNoQueueTakesHasFailedAndHoldsItsKeyUp(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), nil, nil)
	results := to.publish(outgoing("nowhere", "a", "1"), to.to("a", "2"), to.to("b", "3"))
	require.ErrorContains(t, results[0], "returned")
	require.NotErrorIs(t, results[0], outbox.ErrOutage)
	require.ErrorIs(t, results[1], outbox.ErrNotTried)
	require.NoError(t, results[2])
	require.Equal(t, []string{"3"}, to.payloads())
}

func TestAMQPSink_AFullQueueRefuses(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"}, nil)
	results := to.publish(to.to("a", "1"), to.to("a", "2"))
	require.NoError(t, results[0])
	require.ErrorContains(t, results[1], "nacked")
	require.NotErrorIs(t, results[1], outbox.ErrOutage)
	require.Equal(t, []string{"1"}, to.payloads())
	require.Equal(t, []error{nil}, to.publish(to.to("a", "3")))
}

// RabbitMQ goes on to refuse what comes on the same channel.
func TestAMQPSink_ALimitThatIsRaisedIsEnough(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum}, nil)
	require.Equal(t, []error{nil, nil}, to.publish(to.to("a", "1"), to.to("a", "2")))
	policy := "policies/%2F/" + to.queue
	askRabbit(t, http.MethodPut, policy, fmt.Sprintf(`{"pattern": "^%s$", "apply-to": "queues", "definition": {"max-length": 1, "overflow": "reject-publish"}}`, to.queue))
	next := 2
	publish := func() error { next++; return to.publish(to.to("a", fmt.Sprint(next)))[0] }
	require.Eventually(t, func() bool { return publish() != nil }, patience, 10*time.Millisecond)
	askRabbit(t, http.MethodDelete, policy, "")
	require.Eventually(t, func() bool { return publish() == nil }, patience, 100*time.Millisecond)
}

// An exchange that is missing closes the channel, for all that is under way on it.
func TestAMQPSink_AMissingExchangeFailsItsMessageAlone(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), nil, func(c *sink.Config) {
		c.Route = func(one store.Outgoing) (string, string) {
			if exchange, key, found := strings.Cut(one.Topic, "|"); found {
				return exchange, key
			}
			return "", one.Topic
		}
	})
	var messages []store.Outgoing
	var want []string
	for i := range 200 {
		if i%50 == 25 {
			messages = append(messages, outgoing("missing|key", "", "lost"))
			continue
		}
		want = append(want, fmt.Sprint(i))
		messages = append(messages, to.to("", fmt.Sprint(i)))
	}
	for i, err := range to.publish(messages...) {
		if messages[i].Topic == to.queue {
			require.NoError(t, err)
			continue
		}
		require.ErrorContains(t, err, "no exchange")
		require.NotErrorIs(t, err, outbox.ErrOutage)
	}
	found := to.payloads()
	slices.Sort(found)
	slices.Sort(want)
	require.Equal(t, want, slices.Compact(found), "some may be there twice, none is missing")
}

func TestAMQPSink_WhatAMQPCantCarryIsPermanent(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), nil, nil)
	long, large, copied := to.to("", ""), to.to("", ""), to.to("", "")
	long.Topic = strings.Repeat("t", 256)
	large.Headers = map[string]string{"large": strings.Repeat("h", 200_000)}
	copied.Headers = map[string]string{"CC": "which the broker wants to be a list"}
	results := to.publish(long, large, copied, to.to("", "small"))
	for _, err := range results[:3] {
		require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(err), "%v", err)
		require.NotContains(t, err.Error(), "ttt", "a value is not told")
	}
	require.NoError(t, results[3])
	require.Equal(t, []string{"small"}, slices.Compact(to.payloads()))
}

func TestAMQPSink_AMessageThatIsLargerThanTheServerTakesIsGivenUpAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "advanced.config"), []byte("[{rabbit, [{max_message_size, 1000}]}]."), 0o644))
	server, err := rabbitd.Start(t.Context(), rabbitd.Config{Dir: dir})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	to := openRabbitSink(t, server.URL(), nil, nil)
	fits, large := strings.Repeat("a", 1000), strings.Repeat("a", 1001)
	results := to.publish(to.to("a", fits), to.to("b", large), to.to("c", fits))
	require.NoError(t, results[0])
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[1]), "%v", results[1])
	require.ErrorContains(t, results[1], "larger than configured max size 1000")
	require.NoError(t, results[2])
	require.Equal(t, []string{fits}, slices.Compact(to.payloads()))
}

func TestAMQPSink_OrderOfAKeyUnderLoadOfManyPages(t *testing.T) {
	t.Parallel()
	to := openRabbitSink(t, rabbitURL(), nil, func(c *sink.Config) { c.InFlight = 20 })
	var pages sync.WaitGroup
	var failed atomic.Int64
	for bucket := range 8 {
		pages.Go(func() {
			var messages []store.Outgoing
			for i := range 200 {
				messages = append(messages, to.to(fmt.Sprint(bucket, "-", i%10), fmt.Sprintf("%d-%d|%03d", bucket, i%10, i)))
			}
			for _, err := range to.publish(messages...) {
				if err != nil {
					failed.Add(1)
				}
			}
		})
	}
	pages.Wait()
	require.Zero(t, failed.Load())
	last := make(map[string]string)
	found := to.payloads()
	require.Len(t, found, 8*200)
	for _, one := range found {
		key, number, _ := strings.Cut(one, "|")
		require.Less(t, last[key], number)
		last[key] = number
	}
}

func TestAMQPSink_ABrokerThatIsAwayIsAnOutageAndIsFoundAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server, err := rabbitd.Start(t.Context(), rabbitd.Config{Dir: dir})
	require.NoError(t, err)
	t.Cleanup(func() { server.Stop() })
	port, management := server.Ports()
	to := openRabbitSink(t, server.URL(), nil, func(c *sink.Config) { c.PublishTimeout = 5 * time.Second })
	require.Equal(t, []error{nil}, to.publish(to.to("a", "1")))

	require.NoError(t, server.SaveDeclarations(t.Context()))
	server.Kill()
	results := to.publish(to.to("a", "2"), to.to("b", "3"))
	require.ErrorIs(t, results[0], outbox.ErrOutage)
	require.NotContains(t, results[0].Error(), "guest", "the address holds a password")

	server, err = rabbitd.Start(context.WithoutCancel(t.Context()), rabbitd.Config{Dir: dir, Port: port, ManagementPort: management})
	require.NoError(t, err)
	deadline := time.Now().Add(patience)
	for failure := to.publish(to.to("a", "2"))[0]; failure != nil; failure = to.publish(to.to("a", "2"))[0] {
		require.True(t, time.Now().Before(deadline), "the broker is back: %v", failure)
		<-time.After(50 * time.Millisecond)
	}
	conn, err := amqp091.Dial(server.URL())
	require.NoError(t, err)
	defer conn.Close()
	to.channel, err = conn.Channel()
	require.NoError(t, err)
	require.Equal(t, []string{"1", "2"}, to.payloads(), "what was confirmed is kept")
	to.Close()
	require.ErrorIs(t, to.publish(to.to("a", "4"))[0], outbox.ErrOutage)
}

func TestAMQPSink_DoesNotTakeASilentConnectionForAnAnswer(t *testing.T) {
	t.Parallel()
	way := new(cable)
	answers := destination.Behind(openRabbitSink(t, rabbitURL(), nil, func(c *sink.Config) { c.Connection.Dial = way.dial }).Sink).Answers
	t.Cleanup(way.cut)
	require.True(t, answers(t.Context()))
	way.dead.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.False(t, answers(ctx))
}
