package service_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// startAsking has an order whose first wait is over.
func startAsking(t *testing.T, ask func(context.Context, *purchase) (bool, error)) *market {
	m := &market{shop: setup(t).shop()}
	definition := awaiting(m.Service, time.Hour)
	definition.Steps[0].Ask = ask
	m.checkout = oncebox.AddSaga(m.Service, definition)
	m.start()
	m.begin("o1")
	m.awaitWaiting(1)
	m.runOut(time.Hour)
	return m
}

func (m *market) awaitStep(id, step string) {
	m.t.Helper()
	m.until(id+" is at "+step, func() bool {
		return len(m.column(`SELECT '' FROM `+m.db.Schema+`.saga WHERE command = 'awaited' AND step = '`+step+`'`)) == 1
	})
}

func hasHappened(_ context.Context, p *purchase) (bool, error) {
	p.Shelf = "the source"
	return true, nil
}

func TestAsk_ThatSaysHappenedPassesTheStepAndAcksItsOneEvent(t *testing.T) {
	m := startAsking(t, hasHappened)
	m.awaitStep("o1", "cleared")
	send(m.shop, "news", Cleared{Event: "e2", Order: "o1"})
	m.reaches("o1", store.SagaCompleted)
	send(m.shop, "news", Approved{"e1", "o1", "ann"})
	m.await("waiting claimed", 2)
	require.Empty(t, m.letters("waiting"))
	send(m.shop, "news", Approved{"e3", "o1", "bob"})
	require.Equal(t, "will stay: too late for its saga", repair.WordsFor(m.forecast("waiting")).Short)
	require.Equal(t, []string{"confirmed o1 the source."}, m.book())
}

func TestAsk_KeepsAnEventThatContradictsTheSource(t *testing.T) {
	m := startAsking(t, hasHappened)
	m.awaitStep("o1", "cleared")
	send(m.shop, "news", Approved{"e1", "o1", "nobody"})
	require.Contains(t, m.forecast("waiting").Letter.Reason, "the step is done")
}

func TestAsk_LetsNoLateDepositPassForTheRest(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	step := func(name string) saga.Step[purchase] {
		key := func(e Approved) dedup.Key { return keyOfPurchase(e.Order) }
		return saga.Step[purchase]{Name: name, Timeout: time.Hour, Ask: hasHappened, Do: oncebox.Await(m.Service, "waiting", "news", key, func(p *purchase, e Approved) error {
			p.Shelf += ", " + name + "=" + e.Event
			return nil
		})}
	}
	m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{step("deposit"), step("rest")}})
	m.start()
	m.begin("o1")
	m.awaitWaiting(1)
	m.runOut(time.Hour)
	m.awaitStep("o1", "rest")
	send(m.shop, "news", Approved{"e1", "o1", "ann"}, Approved{"e2", "o1", "ann"})
	require.Equal(t, "the source, rest=e2", m.reaches("o1", store.SagaCompleted).Data.Shelf)
}

func TestAsk_IsRepeatedUntilTheSourceKnows(t *testing.T) {
	var asked atomic.Int32
	m := startAsking(t, func(_ context.Context, p *purchase) (bool, error) {
		if p.Shelf = "not kept"; asked.Add(1) == 1 {
			return true, errors.New("the source is down")
		} else if asked.Load() == 2 {
			panic("its client has a bug")
		}
		return false, nil
	})
	m.reaches("o1", store.SagaRolledBack)
	require.EqualValues(t, 3, asked.Load())
	require.Equal(t, []string{"rejected o1 ."}, m.book())
}

func TestAsk_ThatStaysUnknownParksTheInstanceWhichStillTakesItsEvent(t *testing.T) {
	m := startAsking(t, func(context.Context, *purchase) (bool, error) { return false, errors.New("the source is down") })
	m.until("it is parked", func() bool {
		m.exec(`UPDATE ` + m.db.Schema + `.saga SET changed_at = now() - interval '76 minutes' WHERE status = 'RUNNING'`)
		return m.needs()[triage.ParkedSagas] != ""
	})
	require.Contains(t, m.reaches("o1", store.SagaUnknown).Reason, "its source can't say")
	send(m.shop, "news", Approved{"e1", "o1", "ann"}, Cleared{Event: "e2", Order: "o1"})
	m.reaches("o1", store.SagaCompleted)
}

func TestAsk_IsRefusedForAStepThatWaitsForNoEvent(t *testing.T) {
	s := setup(t).shop()
	definition := awaiting(s.Service, time.Hour)
	definition.Steps[2].Ask = hasHappened
	oncebox.AddSaga(s.Service, definition)
	require.ErrorContains(t, s.try(), "Ask: only a step that waits for an event")
}

func TestTimeout_WaitsForAnEventThatIsADeadLetter(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.begin("o1")
	m.awaitWaiting(1)
	m.exec(`INSERT INTO public.watermill_news (metadata, payload) VALUES ('{"name": "Approved"}', '{"Event": "e1", "Order": 1}')`)
	letter := m.forecast("waiting")
	m.runOut(time.Hour)
	m.awaitOverdue(`waiting: 1 instance of saga "checkout" waits past the timeout: their events may be dead letters of this consumer, which you must redrive or drop`)
	_, err := repair.Drop{Order: asAnn, Letters: repair.Letters{IDs: [][16]byte{letter.Letter.ID}}}.Do(t.Context(), roles.Of(m.Store()))
	require.NoError(t, err)
	m.reaches("o1", store.SagaRolledBack)
}

func TestTimeout_WaitsForAnAnswerInItsOwnOutbox(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	reserve := m.buy("o1")
	m.exec(`ALTER TABLE public.watermill_answers ADD CONSTRAINT away CHECK (false) NOT VALID`)
	m.deliver(reserve)
	m.await("depot claimed", 1)
	m.runOut(15 * time.Minute)
	m.awaitOverdue(`answering: 1 instance of saga "checkout" waits past the timeout: their events or answers may still be in the outbox`)
	m.exec(`ALTER TABLE public.watermill_answers DROP CONSTRAINT away`)
	m.reaches("o1", store.SagaCompleted)
}

func TestLetter_OfACommandIsUrgentUntilItsSagaTurnsBack(t *testing.T) {
	m := startMarket(t, receivesInTx, func(context.Context) error { return errors.New("no shelf") })
	m.deliver(m.buy("o1"))
	require.Contains(t, m.forecast("depot").Letter.Reason, "without an answer, its saga turns back at ")
	require.Contains(t, m.needs()[triage.AwaitedLetters], "depot: 1 dead letter for which a saga waits: the first turns back in 1")
	m.exec(`UPDATE ` + m.db.Schema + `.dead_letter SET reason = regexp_replace(reason, 'turns back at \d+', 'turns back at 2020')`)
	require.NotContains(t, m.needs(), triage.AwaitedLetters)
}

func TestLetters_OfLateEventsWhoseSagaHasUndoneAllAreOneGroup(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.begin("undone")
	m.begin("nothing undone")
	send(m.shop, "news", Approved{"e1", "undone", "ann"})
	m.awaitStep("undone", "cleared")
	m.awaitWaiting(2)
	m.runOut(time.Hour)
	m.reaches("undone", store.SagaRolledBack)
	m.reaches("nothing undone", store.SagaRolledBack)
	late := Cleared{Event: "e2", Order: "undone"}
	send(m.shop, "news", late, Approved{"e3", "nothing undone", "ann"})
	m.await("waiting dead", 2)
	drop := repair.Drop{Order: asAnn, Letters: repair.Letters{Selection: triage.Selection{Undone: true}}}
	_, err := drop.Do(t.Context(), roles.Of(m.Store()))
	require.NoError(t, err)
	require.Equal(t, `step approved of saga "checkout"`, triage.StepOf(m.forecast("waiting").Letter))

	send(m.shop, "news", late)
	m.await("waiting dead", 3)
	copies, err := m.Store().Forecast(t.Context(), m.letters("waiting")[:1])
	require.NoError(t, err)
	require.Equal(t, "will stay: too late for its saga", repair.WordsFor(copies[0]).Short, "a copy of one that was dropped")
}

func TestAsk_RefundsNoPaidOrderWhileAConsumerOfAnotherDatabaseIsPaused(t *testing.T) {
	on, names, own := brokers["NATS"](t), own(""), setup(t)
	apart := &bed{t: t, db: setupDatabase(t)}
	payments, m := open(apart, apart.database(), apart.config(on)), &market{shop: open(own, own.database(), own.config(on))}
	oncebox.Handle(payments.Service, "settling"+names, "provider"+names, func(ctx context.Context, _ pgx.Tx, e Cleared) error {
		return oncebox.Publish(ctx, "news"+names, e)
	})
	m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{{
		Name: "paid", Timeout: time.Hour,
		Do:  oncebox.Await[purchase](m.Service, "waiting"+names, "news"+names, func(e Cleared) dedup.Key { return keyOfPurchase(e.Order) }, nil),
		Ask: func(_ context.Context, p *purchase) (bool, error) { return p.ID == "paid", nil },
	}}})
	m.start()
	payments.start()
	payments.pause("settling" + names)
	m.begin("paid")
	m.begin("abandoned")
	m.awaitWaiting(2)
	send(payments, "provider"+names, Cleared{Event: "e1", Order: "paid"})
	m.runOut(time.Hour)
	m.reaches("paid", store.SagaCompleted)
	m.reaches("abandoned", store.SagaRolledBack)
	payments.resume("settling" + names)
	m.await("waiting"+names+" claimed", 1)
	require.Empty(t, m.letters("waiting"+names))
}
