package sqlqueue_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
)

// eachReader runs a test with a queue, a stream, and a stream with lanes.
func eachReader(t *testing.T, test func(b *bed, reads func(*sqlqueue.Config))) {
	t.Helper()
	t.Parallel()
	for _, name := range []string{"queue", "stream", "lanes"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, name != "queue")
			b.make("orders")
			test(b, func(config *sqlqueue.Config) {
				if config.Batch, config.Lease = 1, time.Hour; name == "lanes" {
					config.OrderingKey = func(*message.Message) string { return "all" }
				}
			})
		})
	}
}

func (b *bed) endLeases() {
	b.t.Helper()
	b.exec(`UPDATE ` + b.in("oncebox_reading") + ` SET until = now() - interval '1 second'`)
}

// suspects acks the next message, and reports whether it may have killed a process.
func (b *bed) suspects(messages <-chan *message.Message, id string) bool {
	b.t.Helper()
	msg := b.expect(messages, id)[id]
	defer msg.Ack()
	return flow.NoteOf(msg).MayHaveKilled()
}

func TestSubscriber_SuspectsTheMessageOfALeaseThatRanOut(t *testing.T) {
	eachReader(t, func(b *bed, reads func(*sqlqueue.Config)) {
		b.publish(0, 1)
		dying := b.subscriber(reads, func(config *sqlqueue.Config) { config.CloseTimeout = time.Millisecond })
		require.False(b.t, flow.NoteOf(b.expect(b.listen(dying), "order-0")["order-0"]).MayHaveKilled())
		require.Error(b.t, dying.Close())
		b.endLeases()
		if b.stream { // another group tidies the leases first
			other := b.subscriber(reads, func(config *sqlqueue.Config) { config.Group = "mail" })
			require.False(b.t, b.suspects(b.listen(other), "order-0"))
		}
		require.True(b.t, b.suspects(b.listen(b.subscriber(reads)), "order-0"))
	})
}

func TestSubscriber_SuspectsNothingAfterAStop(t *testing.T) {
	eachReader(t, func(b *bed, reads func(*sqlqueue.Config)) {
		b.publish(0, 1)
		sub := b.subscriber(reads)
		require.False(b.t, b.suspects(b.listen(sub), "order-0"))
		require.NoError(b.t, sub.Close())
		b.publish(1, 1)
		require.False(b.t, b.suspects(b.listen(b.subscriber(reads)), "order-1"))
	})
}

func TestSubscriber_SuspectsNothingAfterAnIdleLease(t *testing.T) {
	eachReader(t, func(b *bed, reads func(*sqlqueue.Config)) {
		b.publish(0, 1)
		var idle *sqlqueue.Config
		first := b.subscriber(reads, b.counting(new(looks)), func(config *sqlqueue.Config) { idle = config })
		require.False(b.t, b.suspects(b.listen(first), "order-0"))
		b.settled()
		require.Eventually(b.t, func() bool { // a stream's reader may clear its lease only with its next look
			return !b.stream || len(b.db.Counts(b.t, `SELECT reader::text, 1 FROM %s WHERE taken <> '{}'`, "oncebox_reading")) == 0
		}, patience, 20*time.Millisecond)
		idle.Pool.Close() // it dies with nothing in flight
		b.endLeases()
		b.publish(1, 1)
		require.False(b.t, b.suspects(b.listen(b.subscriber(reads)), "order-1"))
	})
}

func TestSubscriber_QueueKeepsALeaseThatRanOutUntilAllItsMessagesAreTaken(t *testing.T) {
	t.Parallel()
	b := setup(t, false)
	b.make("orders")
	b.publish(0, 2)
	dying := b.subscriber(func(config *sqlqueue.Config) { config.Concurrency, config.CloseTimeout = 2, time.Millisecond })
	b.expect(b.listen(dying), "order-0", "order-1")
	require.Error(t, dying.Close())
	b.endLeases()
	b.publish(2, 1)
	messages := b.listen(b.subscriber(func(config *sqlqueue.Config) { config.Batch = 1 }))
	require.True(t, b.suspects(messages, "order-0"))
	require.True(t, b.suspects(messages, "order-1"))
	require.False(t, b.suspects(messages, "order-2"))
	require.Eventually(t, func() bool { return len(b.db.Counts(t, `SELECT reader::text, 1 FROM %s`, "oncebox_reading")) == 0 }, patience, 20*time.Millisecond)
}
