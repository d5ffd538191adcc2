package saga_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

func TestRunner_WarnsOnceIfAWrapperHidesWatchedAndRunsAllTheSame(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout, logged := b.saga(b.threeSteps()), make(lines, 100)
	runner, err := saga.NewRunner(struct{ saga.Store }{b.store}, saga.RunnerConfig{
		LookAgain: time.Millisecond, Logger: slog.New(slog.NewTextHandler(logged, nil)),
	}, checkout)
	require.NoError(t, err)
	stop := b.startRunner(runner)
	require.Equal(t, store.SagaCompleted, b.end(checkout, "order-1").Status)
	stop()
	require.Len(t, logged, 1)
	require.Regexp(t, `level=WARN .*missing=store.Watched .*whose version no runner has.*a wrapper must pass`, <-logged)
}
