package saga_test

import (
	"log"
	"log/slog"
	"strings"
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

// It replaces the default logger, so it must not run in parallel.
func TestUndo_WarnsIfAWrapperHidesThatClaimsAreSwept(t *testing.T) {
	var logged strings.Builder
	before, output, flags := slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	t.Cleanup(func() {
		slog.SetDefault(before)
		log.SetOutput(output)
		log.SetFlags(flags)
	})
	saga.Undo(remembering{}, nil)
	require.Empty(t, logged.String())
	saga.Undo(struct{ saga.Forestaller }{remembering{}}, nil)
	require.Regexp(t, `level=WARN .*missing=MayHaveForgotten .*is not undone.*a wrapper must pass`, logged.String())
}
