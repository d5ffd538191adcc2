package saga_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

func TestRunner_ReportsEachChangeAndSurvivesAHookThatPanics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		checkout := b.saga(b.threeSteps())
		b.fail("charge", errDown, dedup.Permanent(errDown))
		var told []string // several workers would report concurrently
		var log strings.Builder
		runner, err := saga.NewRunner(b.store, saga.RunnerConfig{Concurrency: 1, Logger: slog.New(slog.NewTextHandler(&log, nil)), OnEvent: func(_ context.Context, e saga.Event) {
			told = append(told, fmt.Sprintln(e.Saga, e.Step, e.Undoing, e.What, e.Status.Ended(), e.Err != nil))
			panic("a hook's mistake")
		}}, checkout)
		require.NoError(t, err)
		stop := b.startRunner(runner)
		require.Equal(t, store.SagaRolledBack, b.end(checkout, "order-1").Status)
		stop()
		require.Equal(t, []string{
			"checkout reserve false succeeded false false\n", "checkout charge false failed false true\n",
			"checkout charge false refused false true\n", "checkout reserve true succeeded true false\n",
		}, told)
		require.Equal(t, 1, strings.Count(log.String(), "OnEvent of a saga runner panicked"), log.String())
	})
}
