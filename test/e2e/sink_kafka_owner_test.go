//go:build !nokafka

package e2e_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
)

// published waits until a page is published.
func (o *owner) published(round, from, through int64) {
	o.of.t.Helper()
	require.Eventually(o.of.t, func() bool {
		return errors.Join(o.publish(round, o.of.numbered(from, through)...)...) == nil
	}, patience, 50*time.Millisecond)
}

// Owners number their transactions: one of the former owner must not pass for one of this owner.
func TestKafkaExactlyOnce_ACommitThatGotLostRightAfterATakeOverIsSentAgain(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	former := k.owner(1, nil)
	require.Equal(t, noErrors(1), former.publish(0, k.numbered(1, 1)...))
	former.Close()
	network := &severed{}
	next := k.owner(2, func(c *sink.Config) {
		c.Options, c.PublishTimeout = []kgo.Opt{kgo.Dialer(network.dial)}, 3*time.Second
	})
	network.armed.Store(true)
	for _, err := range next.publish(0, k.numbered(2, 4)...) {
		require.ErrorIs(t, err, outbox.ErrOutage)
	}
	network.broken.Store(false)
	next.published(0, 2, 4)
	require.Equal(t, numbersOf(1, 4), k.committed())
}

func TestKafkaExactlyOnce_ABrokerThatStandsStillIsAnOutage(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	network := new(frozen)
	to := k.owner(1, func(c *sink.Config) { c.Options, c.PublishTimeout = network.options(), 2*time.Second })
	to.published(0, 1, 1)
	network.freeze()
	for _, err := range to.publish(1, k.numbered(2, 4)...) {
		require.ErrorIs(t, err, outbox.ErrOutage)
	}
	network.thaw()
	next := k.owner(2, nil) // the broker may have ended the former one meanwhile
	next.published(1, 2, 4)
	require.Equal(t, numbersOf(1, 4), k.committed())
}

func TestKafkaExactlyOnce_NumbersThatCantBeStoredBlameNoMessage(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	own := k.topic + "-numbers"
	_, err := k.admin.CreateTopic(t.Context(), 16, 1, map[string]*string{"cleanup.policy": new("compact"), "max.message.bytes": new("1000")}, own)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = k.admin.DeleteTopics(context.WithoutCancel(t.Context()), own) })
	to := k.owner(1, func(c *sink.Config) { c.Numbers = own })
	for _, err := range to.publish(0, k.numbered(1, 1000)...) {
		require.ErrorIs(t, err, outbox.ErrOutage)
	}
	require.Equal(t, noErrors(1), to.publish(0, k.numbered(1, 1)...))
	_, err = k.admin.DeleteTopics(t.Context(), own)
	require.NoError(t, err)
	for number := int64(2); err == nil; number++ { // until the broker has deleted it
		err = to.publish(1, k.numbered(number, number)...)[0]
	}
	require.ErrorIs(t, err, outbox.ErrFenced) // to be taken over again, which makes the topic
}

// A plain producer that is cut off must not send later what another one has sent since.
func TestKafkaSink_GivesUpWhenItsTimeIsOver(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	network := new(frozen)
	to, err := sink.New(sink.Config{Brokers: k.brokers, Options: network.options(), PublishTimeout: time.Second})
	require.NoError(t, err)
	t.Cleanup(to.Close)
	page := func(from, through int64) outbox.Page { return outbox.Page{Messages: k.numbered(from, through)} }
	require.Eventually(t, func() bool { return to.Publish(t.Context(), page(1, 1))[0] == nil }, patience, 50*time.Millisecond)
	network.freeze()
	answered := make(chan []error, 1)
	go func() { answered <- to.Publish(t.Context(), page(2, 2)) }()
	require.ErrorIs(t, await.Receive(t, patience, answered, "it waits for the broker")[0], outbox.ErrOutage)
	network.thaw()
}
