package service_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	commands "github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// These tests are about commands whose outcome is unknown, and what an operator or a reconciler then decides.

// silentOnce counts runs, and leaves the outcome of the first unknown.
func silentOnce(runs *atomic.Int32) func(context.Context) error {
	return func(context.Context) error {
		if runs.Add(1) == 1 {
			return errors.New("no answer")
		}
		return nil
	}
}

// decide resolves the record of a letter as the command and the console do, and reports whether a saga was answered.
func (s *shop[Tx]) decide(letter store.Forecast, verb store.Verb) bool {
	s.t.Helper()
	found, err := s.Store().FindRecord(s.t.Context(), letter.Letter.ClaimID)
	require.NoError(s.t, err)
	answered, err := commands.Resolve(s.t.Context(), roles.Of(s.Store()), found, store.Resolution{
		ClaimID: found.ClaimID, Seen: found.Record.LockVersion, Generation: found.Record.Generation, Verb: verb, Retention: time.Hour, Who: "ann", Why: "has looked",
	})
	require.NoError(s.t, err)
	return answered
}

func TestCommand_ThatIsReleasedDoesNotRunWhileItsCompensationWaits(t *testing.T) {
	t.Parallel()
	for _, verb := range []store.Verb{store.ResolveReopened, store.ResolveFailed} {
		t.Run(string(verb), func(t *testing.T) {
			var runs atomic.Int32
			m := startMarket(t, receivesLeased(consumer.Manual()), silentOnce(&runs))
			m.deliver(m.buy("o1"))
			letter := m.forecast("depot")
			m.deliver(m.cancel("o1"))
			m.await("depot busy", 1)
			m.exec(`UPDATE ` + m.db.Schema + `.inbox_deferred SET due = now() + interval '1 hour'`)
			m.resolve(letter.Letter.ClaimID, verb)
			if err := m.redrive(letter, true); err != nil { // the compensation has looked again all the same
				require.ErrorIs(t, err, store.ErrClaimTaken)
			} else {
				m.await("depot duplicate", 1)
			}
			m.exec(`UPDATE ` + m.db.Schema + `.inbox_deferred SET due = now()`)
			m.reaches("o1", store.SagaRolledBack)
			require.Equal(t, []string{"rejected o1"}, m.book())
			require.EqualValues(t, 1, runs.Load())
		})
	}
}

func TestHandle_RunsNoReleasedCommandWhileItsCompensationIsALetter(t *testing.T) {
	var runs atomic.Int32
	m := startMarket(t, receivesPlainly(true, false, commandKey), silentOnce(&runs))
	m.deliver(m.buy("o1"))
	command := m.forecast("reserving")
	m.deliver(m.cancel("o1"))
	compensation := m.forecast("releasing")
	require.False(t, m.decide(command, store.ResolveReopened))
	require.NoError(t, m.redrive(command, false))
	m.await("reserving duplicate", 1)
	require.NoError(t, m.redrive(compensation, false))
	m.reaches("o1", store.SagaRolledBack)
	require.EqualValues(t, 1, runs.Load())
}

func TestCommand_ThatAReconcilerFindsWithoutEffectDoesNotRunAfterItsCompensation(t *testing.T) {
	var runs atomic.Int32
	asked, compensated := make(chan struct{}, 10), make(chan struct{})
	ask := consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
		asked <- struct{}{}
		select {
		case <-compensated:
		case <-ctx.Done():
		}
		return consumer.NothingHappened("not found"), ctx.Err()
	})
	m := startMarket(t, receivesLeased(consumer.Reconcile(ask)), silentOnce(&runs))
	m.deliver(m.buy("o1"))
	await.Receive(t, patience, asked, "the reconciler is not asked")
	m.deliver(m.cancel("o1"))
	m.await("depot busy", 1)
	close(compensated)
	m.reaches("o1", store.SagaRolledBack)
	require.Equal(t, []string{"rejected o1"}, m.book())
	require.EqualValues(t, 1, runs.Load())
}

func TestCommand_ThatAnOperatorFailsIsRefusedForGood(t *testing.T) {
	var runs atomic.Int32
	m := startMarket(t, receivesLeased(consumer.Manual()), silentOnce(&runs))
	m.deliver(m.buy("o1"))
	letter := m.forecast("depot")
	require.True(t, m.decide(letter, store.ResolveFailed))
	m.reaches("o1", store.SagaRolledBack)
	require.Equal(t, store.AlreadyDone, m.forecast("depot").Prospect)
	require.NoError(t, m.redrive(letter, true))
	m.await("depot claimed", 1)
	require.Equal(t, []string{"rejected o1"}, m.book())
	require.EqualValues(t, 1, runs.Load())
}

func TestCommand_ThatAnOperatorCompletesParksAStepThatNeedsItsResult(t *testing.T) {
	m := startMarket(t, receivesLeased(consumer.Manual()), silentOnce(new(atomic.Int32)))
	m.deliver(m.buy("o1"))
	require.True(t, m.decide(m.forecast("depot"), store.ResolveCompleted))
	parked := m.reaches("o1", store.SagaUnknown)
	require.Contains(t, parked.Reason, "lacks its result")
	require.NoError(t, saga.NewOperator(m.Store()).MarkDone(t.Context(), parked.ID, "ann", "booked by hand"))
	m.reaches("o1", store.SagaCompleted)
	require.Empty(t, m.letters("answering"))
}

func TestCommand_ThatAnOperatorCompletesWhileItWaitsIsAnsweredOnce(t *testing.T) {
	var runs atomic.Int32
	m := startMarket(t, receivesLeased(consumer.SafeToRepeat(24*time.Hour)), func(context.Context) error {
		runs.Add(1)
		return dedup.RetryAfter(errors.New("no answer"), time.Hour)
	})
	command := m.buy("o1")
	m.deliver(command)
	m.await("depot failed", 1)
	unknown, err := m.Store().Unresolved(t.Context(), "depot", 0, 0, 1)
	require.NoError(t, err)
	require.Len(t, unknown, 1)
	require.False(t, m.decide(store.Forecast{Letter: store.StoredLetter{DeadLetter: store.DeadLetter{ClaimID: unknown[0].ClaimID}}}, store.ResolveCompleted))
	parked := m.reaches("o1", store.SagaUnknown)
	require.Contains(t, parked.Reason, "lacks its result")
	m.deliver(command)
	m.await("depot duplicate", 2)
	require.NoError(t, saga.NewOperator(m.Store()).MarkDone(t.Context(), parked.ID, "ann", "booked by hand"))
	m.reaches("o1", store.SagaCompleted)
	require.Empty(t, m.letters("answering"))
	require.EqualValues(t, 1, runs.Load())
}

func TestCompensation_ThatAnOperatorDecidesIsAnswered(t *testing.T) {
	t.Parallel()
	for verb, runsInAll := range map[store.Verb]int{store.ResolveCompleted: 1, store.ResolveFailed: 2} {
		t.Run(string(verb), func(t *testing.T) {
			var runs atomic.Int32
			m := startMarket(t, func(m *market, fail func(context.Context) error) {
				oncebox.HandleCommandLeased(m.Service, "depot", "depot", consumer.Manual(),
					func(context.Context, Reserve) (Reserved, error) { return Reserved{"A7"}, nil }, bookReserve,
					func(ctx context.Context, _ Release, of Reserved) (Reserved, error) { return of, fail(ctx) }, bookRelease)
			}, silentOnce(&runs))
			m.deliver(m.buy("unwanted"))
			m.deliver(m.next())
			letter := m.forecast("depot")
			require.True(t, m.decide(letter, verb))
			if verb == store.ResolveFailed {
				parked := m.reaches("unwanted", store.SagaCompensationFailed)
				require.Contains(t, parked.Reason, "an operator has recorded its failure")
				require.NoError(t, saga.NewOperator(m.Store()).Retry(t.Context(), parked.ID, "ann", "mended"))
				m.deliver(m.next())
			}
			m.reaches("unwanted", store.SagaRolledBack)
			require.NoError(t, m.redrive(letter, true))
			m.await("depot claimed", 1+runsInAll)
			require.EqualValues(t, runsInAll, runs.Load())
		})
	}
}

func TestHandle_LeavesTheAnswerOfADecidedCommandToTheProgram(t *testing.T) {
	var runs atomic.Int32
	m := startMarket(t, receivesPlainly(true, false, commandKey), silentOnce(&runs))
	m.deliver(m.buy("o1"))
	letter := m.forecast("reserving")
	require.Equal(t, dedup.ClassIndeterminate, letter.Letter.Class)
	require.False(t, m.decide(letter, store.ResolveFailed))
	require.NoError(t, m.redrive(letter, true))
	m.reaches("o1", store.SagaCompleted)
}

func TestCommand_WhoseSagaHasTurnedBackIsNotCompletedWithoutItsResult(t *testing.T) {
	bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	require.NoError(t, err)
	t.Cleanup(bank.Close)
	bank.Plan("o1", fakeprovider.BadGateway)
	charge := chargeAt(t, bank)
	m := startMarket(t, receivesLeased(consumer.Manual()), func(ctx context.Context) error {
		_, err := charge(ctx, OrderPaid{OrderID: "o1"})
		return err
	})
	m.deliver(m.buy("o1"))
	record, err := m.Store().FindRecord(t.Context(), m.forecast("depot").Letter.ClaimID)
	require.NoError(t, err)
	completing := repair.Resolve{Order: asAnn, Claim: record.ClaimID, Version: record.Record.LockVersion, Verb: store.ResolveCompleted}
	_, err = completing.Plan(t.Context(), roles.Of(m.Store()))
	require.NoError(t, err)
	m.exec(`UPDATE `+m.db.Schema+`.dead_letter SET metadata = metadata || jsonb_build_object($1::text, '2020-01-01T00:00:00Z')`, address.Deadline)
	_, err = completing.Do(t.Context(), roles.Of(m.Store()))
	require.ErrorIs(t, err, repair.ErrNeedsResult)
	completing.WithoutResult = true
	answered, err := completing.Do(t.Context(), roles.Of(m.Store()))
	require.NoError(t, err)
	require.True(t, answered)
}
