package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

var asAnn = repair.Order{Who: "ann", Why: "a test"}

// pause returns what the command says about sagas.
func (s *shop[Tx]) pause(consumer string) string {
	s.t.Helper()
	paused, err := repair.PauseConsumer{Order: asAnn, Consumer: consumer}.Do(s.t.Context(), roles.Of(s.Store()))
	require.NoError(s.t, err)
	s.until("it is paused", func() bool { return strings.Contains(s.log.String(), "its messages wait\" consumer="+consumer) })
	return paused.ForSagas(paused.Now)
}

func (s *shop[Tx]) resume(consumer string) {
	s.t.Helper()
	_, err := repair.ResumeConsumer{Order: asAnn, Consumer: consumer}.Do(s.t.Context(), roles.Of(s.Store()))
	require.NoError(s.t, err)
}

// awaitWaiting waits until so many instances wait for an answer or an event.
func (b *bed) awaitWaiting(count int) {
	b.t.Helper()
	b.until("the instances wait", func() bool {
		return len(b.column(`SELECT '' FROM `+b.db.Schema+`.saga WHERE command = 'awaited'`)) == count
	})
}

// awaitTopic waits until a topic has so many messages.
func (b *bed) awaitTopic(topic string, count int) {
	b.t.Helper()
	b.until("the broker has them", func() bool { return len(b.column(`SELECT '' FROM public.watermill_`+topic)) == count })
}

// runOut ends each wait that lasts for timeout now, as if it had begun that much earlier.
func (b *bed) runOut(timeout time.Duration) {
	b.t.Helper()
	b.exec(`WITH moved AS (UPDATE `+b.db.Schema+`.saga SET changed_at = now() - $1::interval WHERE command = 'awaited' RETURNING id)
UPDATE `+b.db.Schema+`.saga_timer SET due_at = now() WHERE saga_id IN (SELECT id FROM moved)`, timeout)
}

func (m *market) awaitOverdue(text string) {
	m.t.Helper()
	m.until("stuck says: "+text, func() bool { return m.needs()[triage.OverdueSagas] == text })
}

func TestTimeout_WaitsForAPausedConsumerOfEvents(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.begin("paid")
	m.begin("unpaid")
	m.awaitWaiting(2)
	require.Equal(t, "sagas wait for it, also past their timeouts", m.pause("waiting"))
	send(m.shop, "news", Approved{"e1", "paid", "ann"}, Cleared{Event: "e2", Order: "paid"})
	m.awaitTopic("news", 2)
	m.runOut(time.Hour)
	m.awaitOverdue(`waiting: 2 instances of saga "checkout" wait past the timeout: this consumer is paused`)
	m.resume("waiting")
	m.reaches("paid", store.SagaCompleted)
	m.reaches("unpaid", store.SagaRolledBack)
	m.awaitOverdue("")
}

func TestTimeout_WaitsForAPausedConsumerOfAnswers(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	m.pause("answering")
	m.deliver(m.buy("o1"))
	m.awaitTopic("answers", 1)
	m.runOut(15 * time.Minute)
	m.awaitOverdue(`answering: 1 instance of saga "checkout" waits past the timeout: this consumer is paused`)
	m.resume("answering")
	m.reaches("o1", store.SagaCompleted)
}

func TestTimeout_WaitsForTheAnswersOfAnotherProcess(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	reserve := m.buy("o1")
	require.NoError(t, m.stop())

	config := m.config(tables())
	config.Sagas.AnswerTopic = "answers"
	other := &market{shop: open(m.bed, m.database(), config)}
	reserving := oncebox.Send(other.Service, "post", func(p *purchase) Reserve { return Reserve{p.ID} })
	other.checkout = oncebox.AddSaga(other.Service, saga.Definition[purchase]{Name: "checkout", RolledBack: reserving, Steps: []saga.Step[purchase]{
		{Name: "reserve", Do: reserving, Compensate: reserving}, {Name: "confirm", Do: reserving},
	}})
	other.start()
	send(other.shop, "answers", saga.Done(reserve, []byte(`{}`)))
	m.awaitTopic("answers", 1)
	m.runOut(15 * time.Minute)
	other.awaitOverdue(`answering: 1 instance of saga "checkout" waits past the timeout: no process runs this consumer`)
	require.NoError(t, other.stop())

	m = marketOn(m.bed)
	receivesInTx(m, neverFails)
	m.start()
	m.reaches("o1", store.SagaCompleted)
}

const manyOrders = 30

func (m *market) beginOrders() {
	for i := range manyOrders {
		m.begin(fmt.Sprint("o", i))
	}
	m.awaitWaiting(manyOrders)
}

func (m *market) rejectsOnlyTheFirst() {
	m.reaches("o0", store.SagaRolledBack)
	m.await("waiting claimed", manyOrders-1)
	require.Equal(m.t, []string{"rejected o0 ."}, m.book())
}

func TestTimeout_WaitsForEventsThatHaveComeInAnOutage(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.beginOrders()
	require.NoError(t, m.stop())
	m.exec(`INSERT INTO public.watermill_news (metadata, payload)
SELECT '{"name": "Approved"}', convert_to(json_build_object('Event', 'e' || i, 'Order', 'o' || i, 'By', 'ann')::text, 'UTF8') FROM generate_series(1, $1::int - 1) AS i`, manyOrders)
	m.runOut(time.Hour)

	m = &market{shop: m.bed.shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	m.start()
	m.rejectsOnlyTheFirst()
}

func TestTimeout_WaitsForItsOwnDeferredEventOnly(t *testing.T) {
	m, isMended := &market{shop: setup(t).shop()}, new(atomic.Bool)
	key := func(e Approved) dedup.Key { return keyOfPurchase(e.Order) }
	m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{{
		Name: "approved", Timeout: time.Hour, Do: oncebox.Await(m.Service, "waiting", "news", key, func(*purchase, Approved) error {
			if !isMended.Load() {
				return dedup.NotNow(dedup.RetryAfter(errors.New("not yet"), time.Second))
			}
			return nil
		}),
	}}})
	m.start()
	m.begin("paid")
	m.begin("unpaid")
	m.awaitWaiting(2)
	send(m.shop, "news", Approved{"e1", "paid", "ann"})
	m.until("it is deferred", func() bool { return len(m.column(`SELECT '' FROM `+m.db.Schema+`.inbox_deferred`)) == 1 })
	m.runOut(time.Hour)
	m.reaches("unpaid", store.SagaRolledBack)
	m.awaitOverdue(`waiting: 1 instance of saga "checkout" waits past the timeout: this consumer has deferred the answer or the event`)
	isMended.Store(true)
	m.reaches("paid", store.SagaCompleted)
}

func TestTimeout_WaitsForEventsInTheOutbox(t *testing.T) {
	b := setup(t)
	config := b.config(tables())
	config.NoRelay = true
	m := &market{shop: open(b, b.database(), config)}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	m.start()
	m.beginOrders()
	for i := 1; i < manyOrders; i++ {
		send(m.shop, "news", Approved{fmt.Sprint("e", i), fmt.Sprint("o", i), "ann"})
	}
	m.runOut(time.Hour)
	m.awaitOverdue(`waiting: 30 instances of saga "checkout" wait past the timeout: their events or answers may still be in the outbox`)
	require.NoError(t, m.stop())
	m.runOut(time.Hour)

	m = &market{shop: b.shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	m.start()
	m.rejectsOnlyTheFirst()
}

// startForwarding has a consumer that approves each paid order, and one that publishes what no saga waits for.
func startForwarding(b *bed) *market {
	m := &market{shop: b.shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	oncebox.Handle(m.Service, "settling", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPaid) error {
		return oncebox.Publish(ctx, "news", Approved{o.OrderID, o.OrderID, "ann"})
	})
	oncebox.Handle(m.Service, "billing", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPaid) error {
		return oncebox.Publish(ctx, "news", Invoiced{o.OrderID})
	})
	m.Configure(func(c *oncebox.Settings) { c.Ignore = []string{"Invoiced"} }, "waiting")
	m.start()
	return m
}

func TestTimeout_WaitsForAConsumerThatPublishesItsEvent(t *testing.T) {
	m := startForwarding(setup(t))
	m.beginOrders()
	send(m.shop, "orders", OrderPaid{OrderID: "o1"})
	m.await("waiting claimed", 1)
	m.await("billing claimed", 1)
	require.NoError(t, m.stop())

	m = startForwarding(m.bed) // it knows the publisher only from the store
	require.Equal(t, "sagas wait for it, also past their timeouts", m.pause("settling"))
	require.Empty(t, m.pause("billing"))
	for i := 2; i < manyOrders; i++ {
		send(m.shop, "orders", OrderPaid{OrderID: fmt.Sprint("o", i)})
	}
	m.awaitTopic("orders", manyOrders-1)
	m.runOut(time.Hour)
	m.awaitOverdue(`settling: 30 instances of saga "checkout" wait past the timeout: this consumer is paused`)
	m.resume("settling")
	m.reaches("o0", store.SagaRolledBack)
	m.reaches("o1", store.SagaRolledBack) // its second step has timed out
	m.await("waiting claimed", manyOrders-2)
	require.ElementsMatch(t, []string{"rejected o0 .", "withdrawn o1 ann.", "rejected o1 ann."}, m.book())
}

func TestPause_NamesTheEventsForWhichAnotherServiceMayWait(t *testing.T) {
	m := newMarket(t)
	receivesInTx(m, neverFails)
	oncebox.Handle(m.Service, "settling", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPaid) error {
		return oncebox.Publish(ctx, "news", Invoiced{o.OrderID})
	})
	m.start()
	send(m.shop, "orders", OrderPaid{OrderID: "o1"})
	m.await("settling claimed", 1)
	m.pause("settling")
	m.until("stuck names the event", func() bool {
		return strings.Contains(m.needs()[triage.Paused], `a saga of another service that waits for its "Invoiced" turns back`)
	})
}

func TestAwait_AnEventWaitsForThePausedConsumerThatStartsItsInstance(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	oncebox.Handle(m.Service, "selling", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		_, err := m.checkout.Start(ctx, keyOfPurchase(o.OrderID), purchase{ID: o.OrderID})
		return err
	})
	m.start()
	m.pause("selling")
	send(m.shop, "orders", OrderPlaced{OrderID: "o1"})
	send(m.shop, "news", Approved{"e1", "o1", "ann"}, Cleared{Event: "e2", Order: "o1"})
	m.await("waiting busy", 2)
	m.resume("selling")
	m.reaches("o1", store.SagaCompleted)
}

func overdue(command *message.Message) *message.Message {
	command = command.Copy()
	command.Metadata[address.Deadline] = time.Now().Add(-time.Second).Format(time.RFC3339)
	return command
}

func TestDeadline_IsThatOfAStepWhichTurnsBack(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	before := time.Now()
	reserve := m.buy("o1")
	deadline, err := time.Parse(time.RFC3339, reserve.Metadata[address.Deadline])
	require.NoError(t, err)
	require.WithinRange(t, deadline.Add(-15*time.Minute), before, time.Now())
	require.NotContains(t, m.cancel("o1").Metadata, address.Deadline, "a compensation has none")

	m.deliver(reserve)
	m.await("depot claimed", 1)
	m.pause("depot")
	m.until("stuck names the step", func() bool {
		return strings.Contains(m.needs()[triage.Paused], `instances of saga "checkout" turn back when step reserve has waited for 15m0s, the first in about 1`)
	})
}

func TestDeadline_ThatHasPassedRefusesACommand(t *testing.T) {
	eachReceiver(t, func(t *testing.T, receives receiving) {
		var runs atomic.Int32
		m := startMarket(t, receives, func(context.Context) error { runs.Add(1); return nil })
		reserve := m.buy("o1")
		m.deliver(overdue(reserve), reserve)
		m.reaches("o1", store.SagaRolledBack)
		m.await("depot duplicate", 1)
		require.Equal(t, []string{"rejected o1"}, m.book())
		require.Zero(t, runs.Load())
		require.Empty(t, m.letters("depot"))
	})
}

func TestDeadline_DoesNotStopACommandThatHasBegun(t *testing.T) {
	var runs atomic.Int32
	m := startMarket(t, receivesLeased(consumer.SafeToRepeat(time.Hour)), func(context.Context) error {
		if runs.Add(1) > 1 {
			return nil
		}
		return dedup.RetryAfter(errors.New("no answer"), time.Hour)
	})
	reserve := m.buy("o1")
	m.deliver(reserve)
	m.until("it is deferred", func() bool {
		return len(m.column(`SELECT '' FROM `+m.db.Schema+`.inbox_deferred WHERE lease IS NULL`)) == 1
	})
	m.exec(`UPDATE `+m.db.Schema+`.inbox_deferred SET due = now(), metadata = metadata || jsonb_build_object($1::text, $2::text)`,
		address.Deadline, overdue(reserve).Metadata[address.Deadline])
	m.reaches("o1", store.SagaCompleted)
	require.EqualValues(t, 2, runs.Load())
}

func TestDeadline_DoesNotStopACommandThatARestoreMayHaveLost(t *testing.T) {
	m := newMarket(t)
	receivesInTx(m, neverFails)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(m.Store()), time.Now().Add(-restoredAgo), false))
	m.start()
	reserve := overdue(m.buy("o1"))
	reserve.Metadata[address.Sent] = time.Now().Add(-2 * restoredAgo).Format(time.RFC3339)
	m.deliver(reserve)
	m.reaches("o1", store.SagaCompleted)
}

func TestDeadline_NeedsTheClockOfTheDatabaseToo(t *testing.T) {
	b := setup(t)
	require.NoError(t, b.db.Clock()(t.Context(), -time.Hour))
	m := marketOn(b)
	receivesInTx(m, neverFails)
	m.start()
	m.deliver(overdue(m.buy("o1")))
	m.reaches("o1", store.SagaCompleted)
}
