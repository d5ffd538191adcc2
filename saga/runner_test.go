package saga_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestRunner_AnInstanceWhoseProcessesDieIsParkedAndNoOther(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout := b.saga(b.threeSteps())
	for _, id := range []string{"order-1", "order-2"} {
		_, err := checkout.Start(t.Context(), key(id), order{})
		require.NoError(t, err)
	}
	first, err := checkout.Find(t.Context(), key("order-1"))
	require.NoError(t, err)
	// Both are taken by a process that dies, then the first one by four more.
	for i := range 5 {
		taken, err := b.store.TakeSagas(t.Context(), store.SagaWanted{Name: "checkout", Definition: 1, Suspect: i > 1, Limit: 2, Lease: time.Second})
		require.NoError(t, err)
		require.NotEmpty(t, taken)
		for _, one := range taken {
			if one.ID != first.ID && i > 0 {
				require.NoError(t, b.store.PostponeSaga(t.Context(), one, 0))
			}
		}
		b.store.Advance(2 * time.Second)
	}
	b.start(checkout)
	require.Equal(t, store.SagaCompleted, b.wait(checkout, "order-2").Status)
	parked := b.wait(checkout, "order-1")
	require.Equal(t, store.SagaStuck, parked.Status)
	require.Contains(t, parked.Reason, "processes have died")
	require.Equal(t, 1, b.ran("reserve"), "that of the other")
}

func TestRunner_FinishesItsStepsWhenItStops(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.threeSteps()
	began, let := make(chan bool), make(chan bool)
	d.Steps[0].Do = saga.Local(func(ctx context.Context, o *order) error {
		close(began)
		<-let
		return errors.Join(ctx.Err(), b.note("reserve")(ctx, o))
	})
	checkout := b.saga(d)
	runner, err := saga.NewRunner(b.store, saga.RunnerConfig{}, checkout)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- runner.Run(ctx) }()
	_, err = checkout.Start(t.Context(), key("order-1"), order{})
	require.NoError(t, err)
	<-began
	cancel()
	close(let)
	require.NoError(t, <-stopped)
	found, err := checkout.Find(t.Context(), key("order-1"))
	require.NoError(t, err)
	require.Equal(t, "charge", found.Step)
	b.start(checkout) // another process goes on at once, without waiting for the lease
	require.Equal(t, store.SagaCompleted, b.wait(checkout, "order-1").Status)
	require.Equal(t, 1, b.ran("reserve"))
}

// flaky is a store whose changes of sagas fail now and then, before or after they are committed.
type flaky struct {
	*memory.Store
	calls atomic.Int64
}

func (f *flaky) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(context.Context, store.Saga) (store.SagaChange, error)) (store.Saga, error) {
	switch f.calls.Add(1) % 5 {
	case 1:
		return store.Saga{}, fmt.Errorf("lock: %w", store.ErrUnavailable)
	case 3:
		saved, err := f.Store.ChangeSaga(ctx, lock, change)
		return saved, errors.Join(err, store.ErrUnknownOutcome)
	}
	return f.Store.ChangeSaga(ctx, lock, change)
}

func TestRunner_OutagesOfTheDatabaseAreNotTheStepsFault(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.threeSteps()
	for i := range d.Steps {
		d.Steps[i].Retry.MaxAttempts = 1
	}
	checkout := b.saga(d)
	runner, err := saga.NewRunner(&flaky{Store: b.store}, saga.RunnerConfig{PollMax: 10 * time.Millisecond}, checkout)
	require.NoError(t, err)
	b.startRunner(runner)
	ended := b.end(checkout, "order-1")
	require.Equal(t, store.SagaCompleted, ended.Status)
	require.Equal(t, []string{"reserve", "charge", "confirm"}, ended.Data.Trail)
}

func TestRunner_ManyOnOneInstanceDoEachStepOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout := b.saga(b.threeSteps())
	for range 4 {
		b.start(checkout)
	}
	const instances = 200
	for i := range instances {
		_, err := checkout.Start(t.Context(), key(fmt.Sprint(i)), order{})
		require.NoError(t, err)
	}
	for i := range instances {
		require.Equal(t, []string{"reserve", "charge", "confirm"}, b.wait(checkout, fmt.Sprint(i)).Data.Trail)
	}
	require.Equal(t, instances, b.ran("charge"))
}

func TestRunner_AStepWhoseOwnContextEndsHasFailed(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.threeSteps()
	d.Steps[1].Do = saga.Local(func(ctx context.Context, _ *order) error {
		own, cancel := context.WithCancel(ctx)
		cancel()
		return errors.Join(b.run("charge"), own.Err())
	})
	checkout := b.saga(d)
	b.start(checkout)
	require.Equal(t, store.SagaRolledBack, b.end(checkout, "order-1").Status)
	require.Equal(t, 3, b.ran("charge"))
}

func TestRunner_ConflictsAreRepeatedUntilTheStepsTimeoutAndThenCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		d := b.threeSteps()
		d.Steps[0].Retry.MaxAttempts = 1
		b.fail("reserve", slices.Repeat([]error{store.ErrConflict}, 20)...)
		d.Steps[1].Do = saga.Local(func(context.Context, *order) error { return store.ErrConflict })
		checkout := b.saga(d)
		b.start(checkout)
		began := time.Now()
		ended := b.end(checkout, "order-1")
		require.Equal(t, store.SagaRolledBack, ended.Status)
		require.Equal(t, []string{"reserve", "release"}, ended.Data.Trail)
		require.GreaterOrEqual(t, time.Since(began), 3*30*time.Second)
	})
}

func TestRunner_AStepsErrorAboutAnotherInstanceIsItsFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		b.fail("charge", store.ErrSagaMoved, dedup.Permanent(store.ErrNoSaga))
		checkout := b.saga(b.threeSteps())
		b.start(checkout)
		require.Equal(t, store.SagaRolledBack, b.end(checkout, "order-1").Status)
	})
}
