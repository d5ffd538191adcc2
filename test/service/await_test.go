package service_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

type (
	Approved struct {
		Event string `once:"key,nofingerprint"`
		Order string
		By    string
	}
	Cleared Approved
)

// awaiting returns a saga that waits for an approval, which "nobody" refuses, and then for a payment.
func awaiting(s *oncebox.Service[pgx.Tx], timeout time.Duration) saga.Definition[purchase] {
	note := func(what string) saga.Action[purchase] {
		return oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, p *purchase) error {
			return write(ctx, tx, what, p.ID, p.Shelf+".")
		})
	}
	return saga.Definition[purchase]{Name: "checkout", RolledBack: note("rejected"), Steps: []saga.Step[purchase]{{
		Name: "approved", Timeout: timeout, Compensate: note("withdrawn"),
		Do: oncebox.Await(s, "waiting", "news", func(e Approved) dedup.Key { return keyOfPurchase(e.Order) }, func(p *purchase, e Approved) error {
			if p.Shelf = e.By; e.By == "nobody" {
				return dedup.Permanent(errors.New("it is denied"))
			}
			return nil
		}),
	}, {
		Name: "cleared", Timeout: timeout,
		Do: oncebox.Await[purchase](s, "waiting", "news", func(e Cleared) dedup.Key { return keyOfPurchase(e.Order) }, nil),
	}, {
		Name: "confirm", Do: note("confirmed"),
	}}}
}

func startAwaiting(t *testing.T, timeout time.Duration) *market {
	m := &market{shop: setup(t).shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, timeout))
	m.start()
	return m
}

func (m *market) begin(id string) {
	_, err := m.checkout.Start(m.t.Context(), keyOfPurchase(id), purchase{ID: id})
	require.NoError(m.t, err)
}

func TestAwait_TakesEventsThatComeEarlyTwiceAndOutOfOrder(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	const orders = 40 // more than the failures that set the brake
	var want []string
	for i := range orders {
		id := fmt.Sprint("o", i)
		m.begin(id)
		send(m.shop, "news", Cleared{Event: id, Order: id}, Cleared{Event: id, Order: id})
		want = append(want, "confirmed "+id+" ann.")
	}
	m.await("waiting busy", 3*orders) // more than MaxAttempts
	for i := range orders {
		id := fmt.Sprint("o", i)
		send(m.shop, "news", Approved{id, id, "ann"}, Approved{id, id, "ann"})
	}
	m.until("all are confirmed", func() bool { return len(m.book()) == orders })
	m.await("waiting duplicate", orders)
	require.ElementsMatch(t, want, m.book())
	require.Empty(t, m.letters("waiting"))
	require.NotRegexp(t, "level=(WARN|ERROR)", m.log.String())
}

func TestAwait_TurnsBackAtItsTimeoutAndKeepsTheLateEvent(t *testing.T) {
	m := startAwaiting(t, time.Millisecond)
	m.begin("o1")
	m.reaches("o1", store.SagaRolledBack)
	require.Equal(t, []string{"rejected o1 ."}, m.book(), "a step that has timed out is not compensated")
	send(m.shop, "news", Approved{"e1", "o1", "ann"})
	letter := m.forecast("waiting")
	require.Equal(t, "will stay: too late for its saga", repair.WordsFor(letter).Short)
	require.Equal(t, `step approved of saga "checkout"`, triage.StepOf(letter.Letter))
}

func TestAwait_KeepsAnEarlyEventWhoseStepIsNeverReached(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.begin("o1")
	send(m.shop, "news", Cleared{Event: "e1", Order: "o1"})
	m.await("waiting busy", 1)
	send(m.shop, "news", Approved{"e2", "o1", "nobody"})
	m.reaches("o1", store.SagaRolledBack)
	require.Equal(t, `step cleared of saga "checkout"`, triage.StepOf(m.forecast("waiting").Letter))
}

func TestAwait_KeepsASecondEventAndUndoesItsStep(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.begin("o1")
	send(m.shop, "news", Approved{"e1", "o1", "ann"})
	m.await("waiting claimed", 1)
	send(m.shop, "news", Approved{"e2", "o1", "bob"})
	require.Contains(t, m.forecast("waiting").Letter.Reason, "the step is done")
	require.NoError(t, saga.NewOperator(m.Store()).TurnBack(t.Context(), m.reaches("o1", store.SagaRunning).ID, "ann", "cancelled"))
	m.reaches("o1", store.SagaRolledBack)
	require.Equal(t, []string{"withdrawn o1 ann.", "rejected o1 ann."}, m.book())
}

func TestAwait_KeepsAnEventWithoutAnInstanceForARedrive(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	send(m.shop, "news", Approved{Event: "for no order"}, Approved{"e1", "o1", "ann"})
	letter := m.forecast("waiting")
	require.Contains(t, letter.Letter.Reason, "no such instance")
	m.begin("o1")
	require.NoError(t, m.redrive(letter, false))
	send(m.shop, "news", Cleared{Event: "e2", Order: "o1"})
	m.reaches("o1", store.SagaCompleted)
}

// instalments returns a service whose saga waits for two approvals, through these consumers. An approval by "bob" is only for the second.
func instalments(t *testing.T, first, second string) *market {
	m := &market{shop: setup(t).shop()}
	step := func(name, consumer string) saga.Step[purchase] {
		key := func(e Approved) dedup.Key {
			if e.By == "bob" && name == "deposit" {
				return dedup.Key{}
			}
			return keyOfPurchase(e.Order)
		}
		return saga.Step[purchase]{Name: name, Timeout: time.Hour, Do: oncebox.Await(m.Service, consumer, "news", key, func(p *purchase, e Approved) error {
			p.Shelf += name + "=" + e.Event + " "
			return nil
		})}
	}
	m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{step("deposit", first), step("rest", second)}})
	m.start()
	return m
}

func TestAwait_AnEventMovesOneStep(t *testing.T) {
	t.Parallel()
	for name, second := range map[string]string{"one consumer": "deposits", "two consumers": "rests"} {
		t.Run(name, func(t *testing.T) {
			m := instalments(t, "deposits", second)
			m.begin("o1")
			send(m.shop, "news", Approved{"e1", "o1", "ann"}, Approved{"e1", "o1", "ann"})
			m.await("deposits duplicate", 1)
			m.await(second+" duplicate", 1)
			require.Equal(t, "deposit=e1 ", m.reaches("o1", store.SagaRunning).Data.Shelf)
			send(m.shop, "news", Approved{"e2", "o1", "ann"}, Approved{"e3", "o1", "ann"})
			require.Equal(t, "deposit=e1 rest=e2 ", m.reaches("o1", store.SagaCompleted).Data.Shelf)
			require.Contains(t, m.forecast("deposits").Letter.Reason, "the step is done")
			require.Empty(t, m.letters("rests"))
		})
		t.Run(name+", told apart by their keys", func(t *testing.T) {
			m := instalments(t, "deposits", second)
			m.begin("o1")
			send(m.shop, "news", Approved{"e1", "o1", "bob"})
			m.await(second+" busy", 1)
			send(m.shop, "news", Approved{"e2", "o1", "ann"})
			require.Equal(t, "deposit=e2 rest=e1 ", m.reaches("o1", store.SagaCompleted).Data.Shelf)
		})
	}
}

func TestAwait_EventsForNoInstanceDelayNoOther(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	m.Configure(func(c *oncebox.Settings) { c.NackDelay, c.Defer.Limit = time.Hour, 80 })
	m.start()
	var past []any
	for i := range 100 { // more than set the brake, and more than can be deferred
		past = append(past, Approved{fmt.Sprint("e", i), fmt.Sprint("old", i), "ann"})
	}
	m.begin("o1")
	send(m.shop, "news", append(past, Cleared{Event: "early", Order: "o1"}, Approved{"new", "o1", "ann"})...)
	m.reaches("o1", store.SagaCompleted)
	require.NotContains(t, m.log.String(), "all messages fail")
	require.NotContains(t, m.log.String(), "too many messages")
	require.Equal(t, 100, m.count("waiting failed")+len(m.letters("waiting")), "each is deferred, or a letter")
}

func TestAwait_TheLetterOfALateEventSaysWhatItsSagaUndoes(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	definition, mayUndo := awaiting(m.Service, time.Hour), new(atomic.Bool)
	definition.RolledBack = saga.Action[purchase]{}
	definition.Steps[0].Compensate = saga.Local(func(context.Context, *purchase) error {
		if !mayUndo.Load() {
			return dedup.NotNow(errors.New("the bank is away"))
		}
		return nil
	})
	m.checkout = oncebox.AddSaga(m.Service, definition)
	m.start()
	advice := func() (string, string) {
		letter, st := m.forecast("waiting"), roles.Of(m.Store())
		undoing, err := triage.UndoingOf(t.Context(), st, letter.Letter)
		require.NoError(t, err)
		return undoing.String(), repair.LetterText(repair.ForLetter(st, letter, undoing), letter.Letter)
	}
	turnBack := func(id string) {
		require.NoError(t, saga.NewOperator(m.Store()).TurnBack(t.Context(), m.reaches(id, store.SagaRunning).ID, "ann", "cancelled"))
		send(m.shop, "news", Cleared{Event: id, Order: id})
	}
	m.begin("o1")
	send(m.shop, "news", Approved{"e1", "o1", "ann"})
	m.await("waiting claimed", 1)
	turnBack("o1")
	undoing, next := advice()
	require.Equal(t, "Its saga is COMPENSATING, and has undone nothing. It will undo approved.", undoing)
	require.Regexp(t, "^undo nothing yourself .*: oncebox saga show ", next)

	mayUndo.Store(true)
	m.reaches("o1", store.SagaRolledBack)
	undoing, next = advice()
	require.Equal(t, "Its saga is ROLLED_BACK, and has undone approved.", undoing)
	require.Regexp(t, "^repeat nothing that its saga has undone; .* oncebox dead drop ", next)

	require.NoError(t, m.Store().DropLetter(t.Context(), store.LetterOrder{Letter: m.forecast("waiting").Letter.ID, Who: "ann", Why: "covered"}))
	m.begin("o2")
	turnBack("o2")
	undoing, next = advice()
	require.Equal(t, "Its saga is ROLLED_BACK, and has undone nothing.", undoing)
	require.Regexp(t, "^put the books right by hand", next)
}

func TestAwait_ServesTwoVersionsOfASaga(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	first, second := awaiting(m.Service, time.Hour), awaiting(m.Service, time.Hour)
	second.Version, second.Steps = 2, second.Steps[1:]
	older := oncebox.AddSaga(m.Service, first)
	m.checkout = oncebox.AddSaga(m.Service, second)
	m.start()
	_, err := older.Start(t.Context(), keyOfPurchase("old"), purchase{ID: "old"})
	require.NoError(t, err)
	m.begin("new")
	send(m.shop, "news", Approved{"e1", "old", "ann"}, Approved{"e2", "new", "ann"}, Cleared{Event: "e3", Order: "old"}, Cleared{Event: "e4", Order: "new"})
	m.await("waiting claimed", 4)
	m.reaches("old", store.SagaCompleted)
	m.reaches("new", store.SagaCompleted)
	require.ElementsMatch(t, []string{"confirmed old ann.", "confirmed new ."}, m.book())
}

func TestAwait_AnEventForALaterVersionHoldsUpNoOther(t *testing.T) {
	older := startAwaiting(t, time.Hour)
	later := &market{shop: older.bed.shop()}
	definition := awaiting(later.Service, time.Hour)
	definition.Version = 2
	later.checkout = oncebox.AddSaga(later.Service, definition)
	later.begin("new")
	older.begin("old")
	send(older.shop, "news", Approved{"e1", "new", "ann"}, Cleared{Event: "e2", Order: "new"}, Approved{"e3", "old", "ann"}, Cleared{Event: "e4", Order: "old"})
	older.reaches("old", store.SagaCompleted)
	later.start()
	later.reaches("new", store.SagaCompleted)
}

func TestAwait_TheLetterOfALateEventNamesItsStepAndWhatIsKept(t *testing.T) {
	m := instalments(t, "deposits", "deposits")
	m.begin("o1")
	send(m.shop, "news", Approved{"e1", "o1", "ann"})
	m.await("deposits claimed", 1)
	m.awaitWaiting(1)
	m.runOut(time.Hour)
	m.reaches("o1", store.SagaRolledBack)
	send(m.shop, "news", Approved{"e2", "o1", "ann"})
	letter := m.forecast("deposits").Letter
	require.Contains(t, letter.Reason, `step rest of saga "checkout"`)
	undoing, err := triage.UndoingOf(t.Context(), roles.Of(m.Store()), letter)
	require.NoError(t, err)
	require.Equal(t, "Its saga is ROLLED_BACK, and has undone nothing. It has no compensation for the event that has passed deposit.", undoing.String())
}

func TestRolledBack_RunsForAnInstanceThatBeganWithoutIt(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	later := awaiting(m.Service, time.Hour)
	earlier := later
	later.Version, earlier.RolledBack = 2, saga.Action[purchase]{}
	older, err := saga.New(m.Store(), earlier)
	require.NoError(t, err)
	_, err = older.Start(t.Context(), keyOfPurchase("o1"), purchase{ID: "o1"})
	require.NoError(t, err)
	m.checkout = oncebox.AddSaga(m.Service, later)
	m.start()
	send(m.shop, "news", Approved{"e1", "o1", "nobody"})
	m.until("it is rejected", func() bool { return slices.Equal(m.book(), []string{"rejected o1 ."}) })
}

func TestAwait_IsDrawnAlsoFromStoredRules(t *testing.T) {
	m := startAwaiting(t, time.Hour)
	m.begin("o1")
	m.reaches("o1", store.SagaRunning)
	rules, err := m.Store().SagaRules(t.Context(), "checkout", 1)
	require.NoError(t, err)
	stored, err := saga.Draw("checkout", rules)
	require.NoError(t, err)
	require.Equal(t, m.checkout.Diagram().Mermaid(), stored.Mermaid())
	for _, line := range []string{`state "await approved"`, `state "RolledBack"`, "[*] --> do_approved", "do_cleared --> undo_approved : failed, refused, no event"} {
		require.Contains(t, stored.Mermaid(), line)
	}
}

func TestAwait_MistakesAreRefusedAtTheStart(t *testing.T) {
	t.Parallel()
	for says, change := range map[string]func(*oncebox.Service[pgx.Tx], *saga.Definition[purchase]){
		"Timeout: missing":          func(_ *oncebox.Service[pgx.Tx], d *saga.Definition[purchase]) { d.Steps[1].Timeout = 0 },
		"only a step's Do can wait": func(_ *oncebox.Service[pgx.Tx], d *saga.Definition[purchase]) { d.RolledBack = d.Steps[1].Do },
		"two sagas wait for": func(s *oncebox.Service[pgx.Tx], d *saga.Definition[purchase]) {
			oncebox.AddSaga(s, saga.Definition[purchase]{Name: "other", Steps: d.Steps})
		},
		"no step of a saga waits for":  func(_ *oncebox.Service[pgx.Tx], d *saga.Definition[purchase]) { d.Steps = d.Steps[1:] },
		`"rolled-back": Name: is anot`: func(_ *oncebox.Service[pgx.Tx], d *saga.Definition[purchase]) { d.Steps[2].Name = "rolled-back" },
		"neither NoDefer nor Observe": func(s *oncebox.Service[pgx.Tx], _ *saga.Definition[purchase]) {
			s.Configure(func(c *oncebox.Settings) { c.NoDefer = true })
		},
	} {
		s := oncebox.New(oncebox.Postgres("postgres://127.0.0.1:1/none"), oncebox.Config{NoMetrics: true})
		definition := awaiting(s, time.Hour)
		change(s, &definition)
		oncebox.AddSaga(s, definition)
		_, err := rehearsal.ConsumerOf(s, "waiting")
		require.ErrorContains(t, err, says)
	}
}

func TestSaga_HasASpanForEachStepInOneTrace(t *testing.T) {
	b, spans := setup(t), tracetest.NewSpanRecorder()
	config := b.config(tables())
	config.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("shop")
	m := &market{shop: open(b, b.database(), config)}
	m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{{
		Name:       "reserve",
		Do:         oncebox.Send(m.Service, "depot", func(p *purchase) Reserve { return Reserve{p.ID} }),
		Compensate: oncebox.Send(m.Service, "depot", func(p *purchase) Release { return Release{p.ID} }),
	}, {
		Name: "confirm", Do: oncebox.Step(m.Service, func(context.Context, pgx.Tx, *purchase) error { return dedup.Permanent(errors.New("secret")) }),
	}}})
	m.SagaAnswers("answering", "answers")
	receivesInTx(m, neverFails)
	m.start()
	ctx, root := config.Tracer.Start(t.Context(), "request")
	_, err := m.checkout.Start(ctx, keyOfPurchase("o1"), purchase{ID: "o1"})
	require.NoError(t, err)
	m.reaches("o1", store.SagaRolledBack)
	require.NoError(t, m.stop())
	var names []string
	for _, one := range spans.Ended() {
		if one.SpanContext().TraceID() == root.SpanContext().TraceID() {
			names = append(names, one.Name())
		}
		require.NotContains(t, fmt.Sprint(one.Attributes(), one.Status()), "secret")
	}
	require.Subset(t, names, []string{"checkout reserve", "process depot", "process answering", "checkout confirm", "checkout undo reserve"})
}

func TestAwait_NamesTheOtherSagaThatHasAnInstanceForItsEvent(t *testing.T) {
	m := &market{shop: setup(t).shop()}
	m.checkout = oncebox.AddSaga(m.Service, awaiting(m.Service, time.Hour))
	oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "refill", Steps: []saga.Step[purchase]{{
		Name: "approved", Timeout: time.Hour,
		Do: oncebox.Await[purchase](m.Service, "refilling", "news", func(e Approved) dedup.Key { return keyOfPurchase(e.Order) }, nil),
	}}})
	m.start()
	m.begin("o1")
	send(m.shop, "news", Approved{"e1", "o1", "ann"})
	require.Contains(t, m.forecast("refilling").Letter.Reason, `saga "checkout" has one`)
}
