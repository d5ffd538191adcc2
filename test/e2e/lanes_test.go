package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/store/postgres"
)

var errNotNow = errors.New("not now")

// failingAtRandom fails one run in eight.
func failingAtRandom(t *testing.T, handle func(*message.Message) error) func(*message.Message) error {
	seed := extent.Seed(t)
	var mu sync.Mutex // guards dice
	dice := rand.New(rand.NewPCG(seed, 0))
	return func(msg *message.Message) error {
		mu.Lock()
		fails := dice.IntN(8) == 0
		mu.Unlock()
		if fails {
			return errNotNow
		}
		return handle(msg)
	}
}

// laneWay is a way to handle messages.
type laneWay struct {
	batch  int
	leased bool
}

var laneWays = map[string]laneWay{"singly": {batch: 1}, "in batches": {batch: 10}, "leased": {batch: 1, leased: true}}

// owner returns a consumer, and a handler for it that fails at random. onEvent may be nil.
func (w laneWay) owner(b *laneBed, onEvent func(context.Context, consumer.Event)) (consumer.Protector, func(*message.Message) error) {
	b.t.Helper()
	if !w.leased {
		return b.consumer(b.db.Pool, func(config *consumer.Config) {
			neverDead(config)
			config.OnEvent = onEvent
		}), failingAtRandom(b.t, b.book)
	}
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(b.t, err)
	config := consumer.Config{Name: "payments", Key: consumer.Metadata("order_id"), BusyHold: 10 * time.Millisecond, NackDelay: time.Millisecond, OnEvent: onEvent}
	neverDead(&config)
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(time.Hour)})
	require.NoError(b.t, err)
	return payments, failingAtRandom(b.t, func(msg *message.Message) error { // outside any transaction, like a call
		_, err := b.db.Pool.Exec(msg.Context(), `INSERT INTO `+b.in("effect")+` (order_id) VALUES ($1)`, msg.Metadata.Get("order_id"))
		return err
	})
}

func TestLanes_EachKeyIsInOrderThoughMessagesFail(t *testing.T) {
	t.Parallel()
	for name, way := range laneWays {
		t.Run(name, func(t *testing.T) {
			onEachLaneBroker(t, func(b *laneBed) {
				b.publish(8, accounts("a", 10)...)
				box, handle := way.owner(b, nil)
				stop := b.route(b.topics[0], inLanes(way.batch), box, handle)
				b.booked("", b.total)
				stop()
				b.inOrder()
				transactions := b.db.Counts(b.t, `SELECT 'all', count(DISTINCT tx::text)::int FROM %s`, "effect")["all"]
				require.Equal(b.t, way.batch > 1, transactions < b.total, "%d transactions", transactions)
			})
		})
	}
}

func TestLanes_FailingKeyDelaysNoOtherAndKeepsItsOrderOverAStop(t *testing.T) {
	onEachLaneBroker(t, func(b *laneBed) {
		b.publish(5, "stuck")
		b.publish(3, accounts("a", 24)...) // on Kafka, some share its partition
		b.publish(5, "stuck")
		box := b.consumer(b.db.Pool, neverDead)
		var failed atomic.Int32
		stop := b.route(b.topics[0], inLanes(1), box, func(msg *message.Message) error {
			if msg.Metadata.Get("order_id") == "stuck/1" {
				failed.Add(1)
				return errNotNow
			}
			return b.book(msg)
		})
		b.booked("a", 3*24)
		require.Eventually(b.t, func() bool { return failed.Load() > 1 }, patience, time.Millisecond)
		stop()
		b.booked("stuck", 1)

		b.publish(2, "stuck")
		stop = b.route(b.topics[0], inLanes(1), box, b.book)
		b.booked("", b.total)
		stop()
		b.inOrder()
	})
}

// The worst overlap of an old and a new owner: each reads all messages, all the time.
func TestLanes_ThreeOwnersAtOnceKeepTheOrder(t *testing.T) {
	t.Parallel()
	for name, way := range laneWays {
		t.Run(name, func(t *testing.T) {
			onEachLaneBroker(t, func(b *laneBed) {
				var duplicates atomic.Int64
				var stops []func()
				for i := range 3 {
					topic, with := b.topics[0], inLanes(way.batch)
					if with.Group = fmt.Sprint("owner", i); i > 0 && !b.kind.groups {
						topic = b.addTopic()
					}
					box, handle := way.owner(b, func(_ context.Context, event consumer.Event) {
						if event.Kind == consumer.EventDuplicate {
							duplicates.Add(1)
						}
					})
					stops = append(stops, b.route(topic, with, box, handle))
				}
				b.publish(8, accounts("a", 5)...)
				b.booked("", b.total)
				require.Eventually(b.t, func() bool { return duplicates.Load() >= int64(2*b.total) }, patience, 10*time.Millisecond)
				for _, stop := range stops {
					stop()
				}
				b.inOrder()
			})
		})
	}
}
