package sqlqueue_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
)

func TestSubscriber_EachMessageGoesToOneOfSeveralProcesses(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 1000)
		for range 3 {
			b.route(b.subscriber(func(config *sqlqueue.Config) { config.Concurrency = 2 }), b.billing().Middleware(note))
		}
		b.publish(1000, 1000)
		b.settled()
		require.ElementsMatch(b.t, numbered(2000), b.noted())
		require.Zero(b.t, b.count(consumer.EventDuplicate))
	})
}

func TestSubscriber_InOrderInBatches(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 1000)
		b.route(b.subscriber(), b.billing().Middleware(note))
		b.settled()
		require.Equal(b.t, numbered(1000), b.noted())
	})
}

func TestSubscriber_OnePoisonMessageAmongHundred(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 100)
		var mu sync.Mutex
		failed := 0
		billing := b.billing(func(config *consumer.Config) { config.MaxAttempts = 3 })
		b.route(b.subscriber(), billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			if msg.UUID == "order-37" {
				mu.Lock()
				failed++
				mu.Unlock()
				return nil, errors.New("poison")
			}
			return note(msg)
		}))
		b.settled()
		want := slices.DeleteFunc(numbered(100), func(id string) bool { return id == "order-37" })
		require.ElementsMatch(b.t, want, b.noted())
		require.Equal(b.t, 4, failed, "in its batch, and three times alone")
		require.Equal(b.t, 1, b.count(consumer.EventDead))
		require.Equal(b.t, 2, b.count(consumer.EventFailed))
	})
}

func TestSubscriber_NackedStaysAway(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 3)
		const away = 300 * time.Millisecond
		var order []string
		var failedAt, cameAt time.Time
		messages, err := b.subscriber(func(config *sqlqueue.Config) { config.NackDelay = away }).Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		for len(order) < 4 {
			msg := <-messages
			order = append(order, msg.UUID)
			if msg.UUID == "order-0" && failedAt.IsZero() {
				failedAt = time.Now()
				msg.Nack()
				continue
			}
			if msg.UUID == "order-0" {
				cameAt = time.Now()
			}
			msg.Ack()
		}
		require.GreaterOrEqual(b.t, cameAt.Sub(failedAt), away)
		if b.stream {
			require.Equal(b.t, []string{"order-0", "order-0", "order-1", "order-2"}, order, "the others wait")
		} else {
			require.Equal(b.t, []string{"order-0", "order-1", "order-2", "order-0"}, order, "the others go on")
		}
		b.settled()
	})
}

func TestSubscriber_SlowHandlerKeepsItsMessages(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 1)
		first, err := b.subscriber().Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		msg := <-first
		var done looks
		second, err := b.subscriber(b.counting(&done)).Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		until := b.leasedUntil()
		require.Eventually(b.t, func() bool { return b.leasedUntil().Sub(until) > time.Second }, patience, 10*time.Millisecond, "it is renewed")
		done.wait(t)
		select {
		case again := <-second:
			require.Fail(b.t, "it came again", again.UUID)
		default:
		}
		msg.Ack()
		b.settled()
	})
}

func TestSubscriber_RenewsBetweenRarePolls(t *testing.T) {
	both(t, func(b *bed) {
		const lease = time.Second
		b.publish(0, 1)
		messages, err := b.subscriber(func(config *sqlqueue.Config) {
			config.Lease, config.PollInterval = lease, time.Minute
			if config.Group == "" {
				config.Concurrency = 2 // one worker is idle
			}
		}).Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		msg := <-messages
		first := b.leasedUntil()
		last := first
		require.Eventually(b.t, func() bool {
			before := last
			last = b.leasedUntil()
			return before.Sub(first) > 2*lease && last.After(before) && last.Sub(before) < lease
		}, patience, 10*time.Millisecond, "the lease is renewed in time, even when polls have become rare")
		msg.Ack()
		b.settled()
	})
}

func (b *bed) leasedUntil() (until time.Time) {
	b.t.Helper()
	require.NoError(b.t, b.db.Pool.QueryRow(b.t.Context(), `SELECT max(until) FROM `+b.in("oncebox_reading")).Scan(&until))
	return until
}

func TestSubscriber_ClosedInMidHandler(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 10)
		sub := b.subscriber(func(config *sqlqueue.Config) { config.Lease = time.Hour }) // which the next one must not wait for
		messages, err := sub.Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		msg := <-messages
		closed := make(chan error, 1)
		go func() { closed <- sub.Close() }()
		msg.Ack()
		require.NoError(b.t, <-closed)
		_, open := <-messages
		require.False(b.t, open)
		require.Equal(b.t, 9, b.open(), "what was acked is stored")

		b.route(b.subscriber(), b.billing().Middleware(note))
		b.settled()
		require.Equal(b.t, numbered(10)[1:], b.noted())
	})
}

func TestSubscriber_OthersHaveAtOnceWhatNoHandlerHasSeen(t *testing.T) {
	t.Parallel()
	b := setup(t, false)
	b.make("orders")
	b.publish(0, 10_000)
	sub := b.subscriber(func(config *sqlqueue.Config) { config.CloseTimeout, config.Lease = 10*time.Millisecond, time.Hour })
	messages, err := sub.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	left := <-messages
	for taken := 0; taken < 2; { // quick handlers get some ahead
		for range 100 {
			left.Ack()
			left = <-messages
		}
		require.NoError(t, b.db.Pool.QueryRow(t.Context(), `SELECT max(cardinality(taken)) FROM `+b.in("oncebox_reading")).Scan(&taken))
	}
	require.Error(t, sub.Close())
	b.route(b.subscriber(), b.billing().Middleware(note))
	require.Eventually(t, func() bool { return b.open() == 1 }, patience, 10*time.Millisecond)
	require.NotContains(t, b.noted(), left.UUID)
}

// A look for more messages that fails takes back what was stored along with it.
func TestSubscriber_AcksOutliveAFailedLook(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	b.make("orders")
	b.publish(0, 3)
	failed := new(looks)
	sub := b.subscriber(b.counting(failed), func(config *sqlqueue.Config) {
		own := config.Pool.Config()
		own.ConnConfig.RuntimeParams["statement_timeout"] = "100ms"
		pool, err := pgxpool.NewWithConfig(t.Context(), own)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		config.Pool = pool
	})
	messages, err := sub.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	(<-messages).Ack()
	(<-messages).Ack()
	last := <-messages
	tx, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `LOCK TABLE `+b.in("oncebox_reading"))
	require.NoError(t, err)
	last.Ack()
	failed.wait(t)
	require.NoError(t, tx.Rollback(t.Context()))
	b.publish(3, 1)
	next := <-messages
	require.Equal(t, "order-3", next.UUID)
	next.Ack()
	b.settled()
}

func TestSubscriber_HandlerThatNeverEnds(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 1)
		sub := b.subscriber(func(config *sqlqueue.Config) { config.CloseTimeout = 10 * time.Millisecond })
		messages, err := sub.Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		left := <-messages
		require.ErrorContains(b.t, sub.Close(), "messages still in flight after 10ms: 1")
		require.Error(b.t, left.Context().Err())

		messages, err = b.subscriber().Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		again := <-messages
		require.Equal(b.t, left.UUID, again.UUID)
		again.Ack()
		b.settled()
	})
}
