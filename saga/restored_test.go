package saga_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

func TestRestore_AnInstanceThatStartsAgainHasTheSameProviderKeysAndEvents(t *testing.T) {
	t.Parallel()
	type sent struct{ ofStep, ofReceiver, event string }
	live := func(id string, retention time.Duration, faults ...error) (got sent) {
		b := newBed(t)
		services, d := b.services(), b.commandingSteps(time.Hour)
		d.Retention = retention
		b.fail("announce", faults...)
		d.Steps[0].Do = saga.Leased(b.payments(consumer.Manual()), func(ctx context.Context, _ *order) (err error) {
			got.ofStep, err = callStripe(ctx, "charges", provider.Completed)
			return err
		})
		d.Steps = append([]saga.Step[order]{{Name: "announce", NoCompensation: "it is news", Retry: quick, Do: saga.Local(func(ctx context.Context, _ *order) error {
			if err := b.run("announce"); err != nil {
				return err
			}
			return outbox.Append(ctx, b.store, outbox.Message{Topic: "news"})
		})}}, d.Steps...)
		checkout := b.saga(d)
		b.start(checkout)
		_, err := checkout.Start(t.Context(), key(id), order{})
		require.NoError(t, err)
		receiver, err := consumer.NewLeased(b.store, consumer.LeasedConfig{
			Config: consumer.Config{Name: "receiver", Key: consumer.KeyFunc(saga.CommandKey)}, Recovery: consumer.Manual(),
		})
		require.NoError(t, err)
		_, err = receiver.Middleware(func(msg *message.Message) (_ []*message.Message, err error) {
			got.ofReceiver, err = callStripe(msg.Context(), "charges", provider.Completed)
			return nil, err
		})(services.late("reserve"))
		require.NoError(t, err)
		got.event = services.late("news").UUID
		return got
	}
	lost, other := live("order-1", 0, errDown), live("order-2", 0)
	require.Equal(t, lost, live("order-1", 0))
	require.True(t, lost.ofStep != other.ofStep && lost.ofReceiver != other.ofReceiver && lost.event != other.event)

	first, next := live("order-1", time.Hour), live("order-1", time.Hour)
	require.True(t, first.ofStep != next.ofStep && first.ofReceiver != next.ofReceiver, "the provider still knows the keys of an instance that was swept")
}

func TestRestore_TheCommandOfAReplayedStartWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	services, checkout := b.services(), b.saga(b.commandingSteps(time.Hour))
	services.reserves(services.stock(), "")
	services.answersTo(checkout)
	for id, age := range map[string]time.Duration{"lost": 2 * time.Hour, "new": time.Minute} {
		msg := message.NewMessage(id, nil)
		consumer.WithStamp(msg, time.Now().Add(-age), "kafka")
		_, err := b.consumer("orders", consumer.MessageUUID()).Middleware(func(msg *message.Message) ([]*message.Message, error) {
			_, err := checkout.Start(msg.Context(), key(id), order{})
			return nil, err
		})(msg)
		require.NoError(t, err)
	}
	require.NoError(t, b.store.Distrust(t.Context(), store.DistrustOrder{Consumer: "checkout", Until: time.Now().Add(-time.Hour), Who: "ann", Why: "restored"}))
	b.start(checkout)
	require.Equal(t, store.SagaCompleted, b.wait(checkout, "new").Status)
	parked := b.wait(checkout, "lost")
	require.Equal(t, store.SagaStuck, parked.Status)
	require.Contains(t, parked.Reason, "a restore has lost")
	require.Equal(t, 1, b.ran("take"))
	require.NoError(t, b.desk(checkout).Retry(t.Context(), parked.ID, "ann", "nothing is reserved"))
	require.Contains(t, b.wait(checkout, "lost").Reason, "may have been compensated")
	require.NoError(t, b.desk(checkout).Retry(t.Context(), parked.ID, "ann", "nothing is released"))
	require.Equal(t, store.SagaCompleted, b.wait(checkout, "lost").Status)
}

func TestRestore_AnInstanceDoesNotEndPastWhatItsLostRunMayHaveDone(t *testing.T) {
	t.Parallel()
	for question, faults := range map[string][]error{
		"an earlier step may have been compensated": nil,
		"which has failed: sold out":                {dedup.Permanent(errors.New("sold out"))},
		"a later step may have been done":           {errDown, errDown, errDown},
	} {
		b := newBed(t)
		checkout := b.saga(b.leasedSteps(b.payments(consumer.Manual())))
		b.fail("reserve", faults...)
		require.NoError(t, b.store.Distrust(t.Context(), store.DistrustOrder{Consumer: "checkout", Lost: true, For: time.Hour, Who: "ann", Why: "restored"}))
		b.start(checkout)
		parked := b.end(checkout, "lost")
		require.Equal(t, store.SagaStuck, parked.Status)
		require.Contains(t, parked.Reason, question)
		require.NoError(t, b.desk(checkout).TurnBack(t.Context(), parked.ID, "ann", "has looked"))
		require.Equal(t, store.SagaRolledBack, b.wait(checkout, "lost").Status)
	}
}

func TestRestore_CoversASagaAndItsPerformerThatTheBackupLacks(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now().Add(time.Hour), false))
	checkout := b.saga(saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
		{Name: "charge", Do: saga.Leased(b.payments(consumer.SafeToRepeat(time.Hour)), b.note("charge"))},
	}})
	b.start(checkout)
	parked := b.end(checkout, "lost")
	require.Equal(t, store.SagaUnknown, parked.Status)
	require.Contains(t, parked.Reason, "a restore has lost")
	require.Zero(t, b.ran("charge"))
}

func TestRestore_AnInstanceWithOnlyLocalStepsAheadIsParkedBeforeItTurnsBack(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now().Add(time.Hour), false))
	checkout := b.saga(b.threeSteps())
	b.fail("charge", dedup.Permanent(errors.New("the wallet is empty")))
	b.start(checkout)
	parked := b.end(checkout, "lost")
	require.Equal(t, store.SagaStuck, parked.Status)
	require.NoError(t, b.desk(checkout).Retry(t.Context(), parked.ID, "ann", "its deposit has been replayed"))
	require.Equal(t, store.SagaCompleted, b.wait(checkout, "lost").Status)
}

func TestRestore_AnInstanceWhoseTimerFiresBeforeTheReplayStillTakesItsAnswer(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	services, checkout := b.services(), b.saga(b.commandingSteps(time.Millisecond))
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now().Add(time.Hour), false))
	b.start(checkout)
	asked := b.end(checkout, "lost")
	require.NoError(t, b.desk(checkout).Retry(t.Context(), asked.ID, "ann", "it has not been sent"))
	command := services.late("reserve")
	require.Contains(t, b.until(checkout, "lost", store.SagaUnknown).Reason, "may have come in time")
	answer := saga.Done(command, []byte(`{}`))
	answer.SetContext(t.Context())
	require.NoError(t, b.desk(checkout).Answer(answer))
	next := b.until(checkout, "lost", store.SagaStuck)
	require.Equal(t, "confirm", next.Step)
	require.NoError(t, b.desk(checkout).Retry(t.Context(), next.ID, "ann", "nothing is released"))
	b.until(checkout, "lost", store.SagaCompleted)
}

// lostCommands returns the command and the compensation of an instance that has given up on its answer, in a store that is then lost.
func lostCommands(t *testing.T) (reserve, release *message.Message) {
	b := newBed(t)
	services, checkout := b.services(), b.saga(b.commandingSteps(soon))
	defer b.start(checkout)()
	_, err := checkout.Start(t.Context(), key("lost"), order{})
	require.NoError(t, err)
	return services.late("reserve"), services.late("release")
}

// startedAgain returns the services of an instance that has started again in a restore, and is parked before its command.
func startedAgain(t *testing.T) (*services, *saga.Saga[order]) {
	b := newBed(t)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now(), true))
	services, checkout := b.services(), b.saga(b.commandingSteps(time.Hour))
	services.answersTo(checkout)
	b.start(checkout)
	parked := b.end(checkout, "lost")
	require.Equal(t, store.SagaUnknown, parked.Status)
	require.Contains(t, parked.Reason, "a replayed answer moves it on")
	return services, checkout
}

func TestRestore_AnInstanceThatStartsAgainTakesTheAnswerOfItsLostRun(t *testing.T) {
	t.Parallel()
	reserve, release := lostCommands(t)
	s, checkout := startedAgain(t)
	require.NoError(t, s.deliver("answers", saga.Done(reserve, []byte("shelf 7"))))
	parked := s.until(checkout, "lost", store.SagaStuck)
	require.Contains(t, parked.Reason, "may have been compensated", "an answer can be late")
	require.Contains(t, parked.Data.Trail, "shelf 7")

	require.NoError(t, s.desk(checkout).TurnBack(t.Context(), parked.ID, "ann", "it was refunded"))
	s.until(checkout, "lost", store.SagaUnknown)
	require.NoError(t, s.desk(checkout).Retry(t.Context(), parked.ID, "ann", "nothing is released"))
	want, err := saga.CommandKey(release)
	require.NoError(t, err)
	got, err := saga.CommandKey(s.late("release"))
	require.NoError(t, err)
	require.Equal(t, want, got, "the receiver knows the step by the lost run's start")
	require.Empty(t, s.held["reserve"])
}

func TestRestore_AnInstanceFollowsItsLostRunBack(t *testing.T) {
	t.Parallel()
	_, release := lostCommands(t)
	s, checkout := startedAgain(t)
	require.NoError(t, s.deliver("answers", saga.Done(release, nil)))
	s.until(checkout, "lost", store.SagaRolledBack)
	require.Empty(t, s.held, "no command is sent again")
}

func TestRestore_AnEffectOfTheLostRunThatNothingUndoesIsKept(t *testing.T) {
	t.Parallel()
	reserve, _ := lostCommands(t)
	s, checkout := startedAgain(t)
	runner := s.desk(checkout)
	require.NoError(t, runner.TurnBack(t.Context(), s.wait(checkout, "lost").ID, "ann", "too soon"))
	answer := saga.Done(reserve, nil)
	answer.Metadata.Set(address.Guarded, "true")
	answer.SetContext(restore.PassOn(t.Context(), time.Now()))
	require.ErrorIs(t, runner.Answer(answer), letter.ErrAfterUndoing)
}

func TestRestore_AnAnswerWaitsForItsInstanceBeforeAnyStepHasRun(t *testing.T) {
	t.Parallel()
	reserve, _ := lostCommands(t)
	b := newBed(t)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now(), true))
	runner := b.desk(b.saga(b.commandingSteps(time.Hour)))
	b.startRunner(runner)
	require.Eventually(t, func() bool {
		_, early := errors.AsType[*handle.EarlyError](runner.Answer(saga.Done(reserve, nil)))
		return early
	}, patience, tick)
}

func TestRestore_AnAnswerWaitsForItsInstanceIfItIsTheFirstToLearnOfTheRestore(t *testing.T) {
	t.Parallel()
	reserve, _ := lostCommands(t)
	b := newBed(t)
	runner := b.desk(b.saga(b.commandingSteps(time.Hour)))
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now(), true))
	var early *handle.EarlyError
	require.ErrorAs(t, runner.Answer(saga.Done(reserve, nil)), &early)
}
