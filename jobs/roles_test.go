package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store/memory"
)

// advising is a store that knows its commands.
type advising struct{ jobs.Store }

func (advising) AllInUse() int                      { return 0 }
func (advising) Command(arguments ...string) string { return "shop " + strings.Join(arguments, " ") }

func TestJob_LosesOnlyAHintBehindAWrapper(t *testing.T) {
	t.Parallel()
	logOf := func(t *testing.T, st jobs.Store) string {
		var log strings.Builder
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		job, err := jobs.New(st, jobs.Config{
			Name: "nightly", Cron: "@hourly", Recovery: dedup.SafeToRepeat, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Do: func(context.Context, time.Time) error { return dedup.Permanent(errors.New("no report")) },
		})
		require.NoError(t, err)
		time.AfterFunc(90*time.Minute, stop)
		require.NoError(t, job.Run(ctx))
		return log.String()
	}
	synctest.Test(t, func(t *testing.T) {
		require.Contains(t, logOf(t, advising{memory.New()}), `next="shop records show `)
		log := logOf(t, struct{ jobs.Store }{advising{memory.New()}})
		require.Contains(t, log, "job=nightly for=")
		require.NotContains(t, log, "next=")
		require.NotContains(t, log, "missing=")
	})
}
