package saga_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// operator has no definition of checkout, and goes by what its runner has stored.
func (b *bed) operator() *saga.Operator {
	b.Helper()
	require.Eventually(b, func() bool {
		_, err := b.store.SagaRules(b.Context(), "checkout", 1)
		return err == nil
	}, patience, tick, "no runner has stored its rules")
	return saga.NewOperator(b.store)
}

func TestOperator_RetriesACompensationThatHasFailed(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout := b.saga(b.threeSteps())
	b.fail("confirm", dedup.Permanent(errDown))
	b.fail("refund", dedup.Permanent(errDown))
	b.start(checkout)
	parked := b.end(checkout, "order-1")
	require.Equal(t, store.SagaCompensationFailed, parked.Status)
	require.Equal(t, "charge", parked.Step)

	listed, err := b.store.ListSagas(t.Context(), "checkout", store.SagasParked, 0, 10)
	require.NoError(t, err)
	require.Len(t, listed, 1)
	require.Equal(t, parked.ID, listed[0].ID)

	require.NoError(t, b.operator().Retry(t.Context(), parked.ID, "ada", "the provider is back"))
	ended := b.wait(checkout, "order-1")
	require.Equal(t, store.SagaRolledBack, ended.Status)
	require.Equal(t, []string{"reserve", "charge", "refund", "release"}, ended.Data.Trail)

	log, err := b.store.SagaLog(t.Context(), parked.ID, 100)
	require.NoError(t, err)
	var said []string
	for _, entry := range log {
		if entry.Who != "" {
			said = append(said, entry.Who+": "+entry.Why)
		}
	}
	require.Equal(t, []string{"ada: the provider is back"}, said)
}

func TestOperator_MarksAStepThatWasSeenToByHand(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.threeSteps()
	d.Steps[1].Compensate, d.Steps[1].Pivot = d.Steps[2].Compensate, true
	checkout := b.saga(d)
	b.fail("confirm", dedup.Permanent(errDown))
	b.start(checkout)
	parked := b.end(checkout, "order-1")
	require.Equal(t, store.SagaStuck, parked.Status, "there is no way back")
	require.NoError(t, b.operator().MarkDone(t.Context(), parked.ID, "ada", "confirmed by phone"))
	ended := b.wait(checkout, "order-1")
	require.Equal(t, store.SagaCompleted, ended.Status)
	require.Equal(t, 1, b.ran("confirm"))
}

func TestOperator_TurnsBackAnInstanceOnItsWay(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout := b.saga(b.commandingSteps(0))
	b.start(checkout)
	started, err := checkout.Start(t.Context(), key("order-1"), order{})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		found, err := b.store.FindSaga(t.Context(), started.ID)
		return err == nil && found.Awaiting
	}, patience, tick)
	services := b.services()
	services.releases(services.stock())
	services.answersTo(checkout)
	require.NoError(t, b.operator().TurnBack(t.Context(), started.ID, "ada", "the customer has called"))
	require.Equal(t, store.SagaRolledBack, b.wait(checkout, "order-1").Status)
	require.Zero(t, b.ran("put back"), "nothing was taken")
}

// The service acks a command that comes again, and answers once.
func TestOperator_WhoRetriesACommandDoesNotMissTheAnswerToTheFirst(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	services, checkout := b.services(), b.saga(b.commandingSteps(soon))
	stop := b.start(checkout)
	_, err := checkout.Start(t.Context(), key("order-1"), order{})
	require.NoError(t, err)
	command := services.late("release")
	b.store.Advance(15 * time.Minute)
	parked := b.wait(checkout, "order-1")
	require.Equal(t, store.SagaUnknown, parked.Status, "nobody has answered")
	stop()
	require.NoError(t, b.operator().Retry(t.Context(), parked.ID, "ada", "the service is back"))

	require.NoError(t, b.desk(checkout).Answer(saga.Done(command, nil)))
	b.start(checkout)
	require.Equal(t, store.SagaRolledBack, b.wait(checkout, "order-1").Status)
}

func TestOperator_IsToldWhyNot(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout := b.saga(b.threeSteps())
	b.start(checkout)
	ended := b.end(checkout, "order-1")
	require.ErrorContains(t, b.operator().Retry(t.Context(), ended.ID, "ada", "why not"), "not parked")
	require.ErrorContains(t, b.operator().TurnBack(t.Context(), ended.ID, "ada", "why not"), "can't be turned back")
	require.ErrorIs(t, b.operator().MarkDone(t.Context(), dedup.ClaimID{1}, "ada", "why not"), store.ErrNoSaga)
}

func TestOperator_SeesWhatEachVerbWouldComeTo(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout := b.saga(b.threeSteps())
	b.fail("confirm", dedup.Permanent(errDown))
	b.fail("refund", dedup.Permanent(errDown))
	b.start(checkout)
	parked := b.end(checkout, "order-1")
	for name, operator := range map[string]*saga.Operator{"by stored rules": b.operator(), "by its definitions": &b.desk(checkout).Operator} {
		choices, err := operator.Choices(t.Context(), parked.ID)
		require.NoError(t, err, name)
		require.Equal(t, store.SagaCompensationFailed, choices.Now.Status)
		require.Equal(t, []string{"COMPENSATING", "charge"}, []string{string(choices.Retry.State.Status), choices.Retry.State.Step})
		require.Equal(t, []string{"COMPENSATING", "reserve"}, []string{string(choices.MarkDone.State.Status), choices.MarkDone.State.Step})
		require.ErrorIs(t, choices.TurnBack.Err, saga.ErrCannotTurnBack)
	}
	require.Equal(t, parked.Status, b.wait(checkout, "order-1").Status, "nothing was done")
}

func TestOperator_NeedsTheRulesOfTheInstancesVersion(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start(b.saga(b.threeSteps()))
	d := b.threeSteps()
	d.Version = 2
	newer := b.saga(d)
	started, err := newer.Start(t.Context(), key("order-1"), order{})
	require.NoError(t, err)
	err = b.operator().TurnBack(t.Context(), started.ID, "ada", "the customer has called")
	require.ErrorIs(t, err, store.ErrNoSagaRules)
	require.ErrorContains(t, err, "version 2 of checkout")
	choices, err := b.operator().Choices(t.Context(), started.ID)
	require.ErrorIs(t, err, store.ErrNoSagaRules)
	require.Equal(t, started.ID, choices.Now.ID)
	require.NoError(t, b.desk(newer).TurnBack(t.Context(), started.ID, "ada", "its runner has them"))
}

func TestOperator_EndsAPauseButDoublesNoStep(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]error{
		"after a failure":            dedup.RetryAfter(errDown, 3*time.Hour),
		"after one that uses no try": dedup.RetryAfter(dedup.NotNow(errDown), 3*time.Hour),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b, goOn := newBed(t), make(chan struct{})
				d := b.threeSteps()
				d.Steps[1].Do = saga.Leased(b.payments(consumer.Manual()), func(ctx context.Context, o *order) error {
					if err := b.note("charge")(ctx, o); err != nil {
						return dedup.NoEffect(err)
					}
					<-goOn
					return nil
				})
				checkout := b.saga(d)
				b.fail("charge", fault)
				b.start(checkout)
				began, err := checkout.Start(t.Context(), key("order-1"), order{})
				require.NoError(t, err)
				time.Sleep(time.Second)
				require.Equal(t, 1, b.ran("charge"))

				choices, err := b.operator().Choices(t.Context(), began.ID)
				require.NoError(t, err)
				require.NoError(t, choices.Retry.Err)
				require.ErrorIs(t, choices.MarkDone.Err, saga.ErrNotParked)
				require.NoError(t, b.operator().Retry(t.Context(), began.ID, "ada", "it is back"))
				time.Sleep(time.Second)
				require.ErrorIs(t, b.operator().Retry(t.Context(), began.ID, "ada", "once more"), saga.ErrNotParked, "the step is running")
				close(goOn)
				require.Equal(t, store.SagaCompleted, b.wait(checkout, "order-1").Status)
				require.Equal(t, 2, b.ran("charge"))
			})
		})
	}
}
