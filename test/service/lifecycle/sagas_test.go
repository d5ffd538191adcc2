package lifecycle_test

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Of the orders, the first is never paid, and the second is declined.
const orders = 12

func seller(charge, paid time.Duration) role {
	r := role{Name: selling}
	r.Timeouts.Charge, r.Timeouts.Paid = charge, paid
	return r
}

func (b *bed) makeShopTopics() {
	for _, topic := range []string{b.shopTopic(till), b.shopTopic(answering)} {
		require.NoError(b.t, b.producer.Make(b.t.Context(), topic))
		b.t.Cleanup(func() { _ = b.producer.Remove(context.Background(), topic) })
	}
}

func (b *bed) sendEach(topic string, numbers []int) {
	var all []Entry
	for _, number := range numbers {
		all = append(all, Entry{number, number, 1})
	}
	b.publish(topic, all...)
}

// switches pauses or resumes a consumer.
func (b *bed) switches(consumer string, by func(context.Context, *roles.Store, servicestate.PauseOrder) (bool, error)) {
	b.t.Helper()
	one := order()
	one.Consumer = consumer
	_, err := by(b.t.Context(), roles.Of(b.store), one)
	require.NoError(b.t, err)
}

// shows waits until the book has these orders under a word, and no others.
func (b *bed) shows(what string, wanted ...int) {
	b.t.Helper()
	b.until("the orders are "+what, func() bool { return len(b.book(what)) >= len(wanted) })
	var numbers []int
	for _, one := range b.book(what) {
		numbers = append(numbers, one.Number)
	}
	require.ElementsMatch(b.t, wanted, numbers, what)
}

func (b *bed) holds(consumer string, timeouts int64) {
	b.t.Helper()
	b.until("timeouts wait for "+consumer, func() bool {
		require.LessOrEqual(b.t, len(b.book("rejected")), 1, "only the declined order has a cause")
		facts, err := servicestate.LoadStandings(b.t.Context(), roles.Of(b.store))
		require.NoError(b.t, err)
		return facts[consumer].Held.Count == timeouts
	})
}

// hasSold checks the books once the orders up to last have ended.
func (b *bed) hasSold(last int) {
	b.t.Helper()
	b.shows("rejected", 1, declined)
	b.shows("confirmed", span(3, last)...)
	b.shows("charged", append(span(3, last), 1)...)
	b.shows("refunded", 1)
	for _, name := range []string{selling, clearing, answering, till} {
		letters, err := b.store.Letters(b.t.Context(), name, 1)
		require.NoError(b.t, err)
		require.Empty(b.t, letters)
	}
}

func TestSaga_CountsPaymentsThatLieInTheTopic(t *testing.T) {
	t.Parallel()
	for name, in := range map[string]setting{"Kafka": settings["Kafka"], "NATS": onNATS, "DatabaseSQL": settings["DatabaseSQL"], "MongoDB": onMongoDB} {
		t.Run(name, func(t *testing.T) {
			b, r := setup(t, in), seller(day, time.Second)
			b.makeShopTopics()
			b.start(role{Name: till})
			first := b.start(r)
			b.switches(clearing, servicestate.Pause)
			first.says("consumer is paused")
			b.sendEach(b.topicOf(witness), span(3, orders))
			b.sendEach(b.topic(), span(1, orders))
			b.holds(clearing, orders-1)

			first.stop()
			b.switches(clearing, servicestate.Resume)
			b.start(r)
			b.hasSold(orders)
		})
	}
}

func TestSaga_ThatHasTurnedBackChargesNothing(t *testing.T) {
	t.Parallel()
	for name, in := range map[string]setting{"Kafka": settings["Kafka"], "MongoDB": onMongoDB} {
		t.Run(name, func(t *testing.T) {
			b := setup(t, in)
			b.makeShopTopics()
			paused := b.start(role{Name: till})
			b.switches(till, servicestate.Pause)
			paused.says("consumer is paused")
			b.start(seller(time.Second, day))
			b.sendEach(b.topic(), span(1, orders))
			b.reach(store.SagaCompensating, orders)
			b.switches(till, servicestate.Resume)
			b.shows("rejected", span(1, orders)...)
			b.shows("charged")
		})
	}
}

// reach waits until so many instances have a status.
func (b *bed) reach(status store.SagaStatus, count int) {
	b.t.Helper()
	b.until("the instances are "+string(status), func() bool {
		all, err := roles.Of(b.store).Sagas.ListSagas(b.t.Context(), "checkout", store.SagasLive, 0, 1000)
		require.NoError(b.t, err)
		return len(slices.DeleteFunc(all, func(one store.Saga) bool { return one.Status != status })) == count
	})
}

func TestSaga_GoesOnBetweenTwoReleases(t *testing.T) {
	t.Parallel()
	released, ours := buildReleased(t), os.Args[0]
	for name, by := range map[string][2]string{"an upgrade of the saga": {released, ours}, "a rollback of the saga": {ours, released}} {
		t.Run(name+", and the reverse for its receiver", func(t *testing.T) {
			b, r := setup(t, onNATS), seller(day, day)
			b.makeShopTopics()
			selling, charging := b.spawnFrom(by[0], r), b.spawnFrom(by[1], role{Name: till})
			b.sendEach(b.topic(), span(1, orders))
			b.shows("rejected", declined)
			b.shows("charged", append(span(3, orders), 1)...)
			charging.kill()
			b.sendEach(b.topic(), span(orders+1, 2*orders)) // their commands pass from one release to the other
			b.reach(store.SagaRunning, 2*orders-1)
			selling.kill()

			b.spawnFrom(by[1], r)
			b.spawnFrom(by[0], role{Name: till})
			b.sendEach(b.topicOf(witness), span(3, 2*orders))
			b.shows("confirmed", span(3, 2*orders)...)
			b.exec(`WITH moved AS (UPDATE oncebox.saga SET changed_at = now() - interval '1 day' WHERE command = 'awaited' AND step = 'paid' RETURNING id)
UPDATE oncebox.saga_timer SET due_at = now() WHERE saga_id IN (SELECT id FROM moved)`)
			b.hasSold(2 * orders)
		})
	}
}
