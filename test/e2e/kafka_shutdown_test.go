//go:build !nokafka

package e2e_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/internal/testing/timers"
)

// patiently gives handlers as long as the test has.
func patiently(c *kafka.Config) { c.CloseTimeout = patience }

// isClosing reports whether Close was called; it may still be waiting.
func isClosing(member *kafka.Subscriber) bool {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := member.Subscribe(ended, "any")
	return err != nil && err.Error() == "subscribe: subscriber is closed"
}

func TestKafka_CloseLetsTheHandlerFinishAndCommitsWhatItAcks(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 2)...)
	member := g.member(patiently)
	messages := g.subscribe(member)

	first := next(t, messages)
	closed := make(chan error, 1)
	go func() { closed <- member.Close() }()
	require.Eventually(t, func() bool { return isClosing(member) }, patience, 5*time.Millisecond)
	require.Empty(t, closed, "Close did not wait")
	require.NoError(t, first.Context().Err(), "the handler was cancelled")
	first.Ack()
	require.NoError(t, <-closed)
	closedEmpty(t, messages)
	require.EqualValues(t, 1, g.offset(0))
	g.members(0)
}

func TestKafka_CloseGivesUpOnAHungHandlerWithoutCommittingIt(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 1)...)
	member := g.member(func(c *kafka.Config) { c.CloseTimeout = 50 * time.Millisecond })
	messages := g.subscribe(member)

	hung := next(t, messages)
	require.ErrorContains(t, member.Close(), "still in flight after 50ms: 1")
	require.Error(t, hung.Context().Err())
	closedEmpty(t, messages)
	require.True(t, hung.Ack(), "an ack that comes too late")
	again := next(t, g.subscribe(g.member(nil)))
	require.Equal(t, hung.UUID, again.UUID)
}

func TestKafka_EndOfTheContextStopsAndWaitsForTheHandler(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 2)...)
	member := g.member(patiently)
	ctx, cancel := context.WithCancel(t.Context())
	messages, err := member.Subscribe(ctx, g.topic)
	require.NoError(t, err)

	first := next(t, messages)
	cancel()
	<-first.Context().Done()
	first.Ack()
	closedEmpty(t, messages)
	require.EqualValues(t, 1, g.offset(0))
	again := next(t, g.subscribe(member))
	require.Equal(t, "2", string(again.Payload))
	again.Ack()
}

func TestKafka_RouterReturnsOnlyAfterTheCommit(t *testing.T) {
	t.Parallel()
	for range 5 { // the router chooses at random between Close and the context
		g := makeKafkaGroup(t, 1)
		g.produce(count(0, 1, 1)...)
		router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
		require.NoError(t, err)
		member := g.member(patiently)
		started, release := make(chan context.Context, 1), make(chan struct{})
		router.AddConsumerHandler("billing", g.topic, member, func(msg *message.Message) error {
			started <- msg.Context()
			<-release
			return nil
		})
		ended := make(chan error, 1)
		go func() { ended <- router.Run(t.Context()) }()
		work := <-started
		closed := make(chan error, 1)
		go func() { closed <- router.Close() }()
		require.Eventually(t, func() bool { return work.Err() != nil || isClosing(member) }, patience, time.Millisecond)
		close(release)
		require.NoError(t, <-closed)
		require.NoError(t, <-ended)
		require.EqualValues(t, 1, g.offset(0))
	}
}

func TestKafka_CloseEndsWhenTheBrokerDoesNotAnswer(t *testing.T) {
	t.Parallel()
	timers.Beat(t, 30*time.Second, func() time.Duration { // CloseTimeout is 1 s; the client alone takes 40 s
		g := makeKafkaGroup(t, 1)
		g.produce(count(0, 1, 1)...)
		network := new(frozen)
		member := g.member(func(c *kafka.Config) { c.Options = network.options() })
		messages := g.subscribe(member)
		msg := next(t, messages)
		network.freeze()
		t.Cleanup(network.thaw)
		msg.Ack()
		since := time.Now()
		require.NoError(t, member.Close())
		took := time.Since(since)
		closedEmpty(t, messages)
		return took
	})
}
