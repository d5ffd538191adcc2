package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// after returns the rules that hold for jobs when that time has passed.
func (b *bed) after(d time.Duration) (kinds []triage.Kind) {
	b.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	reports, err := b.FindReports(b.t.Context(), "", store.ReportsCurrent)
	require.NoError(b.t, err)
	for _, one := range triage.OfJobs(time.Now(), reports) {
		kinds = append(kinds, one.Kind)
	}
	return kinds
}

func TestJob_ThatHangsNeedsAnOperatorAndIsLoggedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change  func(*jobs.Config)
		overdue time.Duration
		blocked int
	}{
		"15 minutes past the next time":        {func(*jobs.Config) {}, 75 * time.Minute, 1},
		"or past the third, if it may overlap": {func(c *jobs.Config) { c.Overlap = true }, 195 * time.Minute, 0},
		"or when it says":                      {func(c *jobs.Config) { c.WarnAfter = 5 * time.Minute }, 5 * time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				b := setup(t, c.change)
				b.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
				b.takes(c.overdue + 20*time.Minute)
				stop := b.start()
				require.Empty(t, b.after(time.Hour+c.overdue-time.Minute))
				require.Equal(t, []triage.Kind{triage.JobHanging}, b.after(2*time.Minute))
				require.Empty(t, b.after(20*time.Minute), "it has ended")
				stop()
				require.Equal(t, 1, strings.Count(log.String(), "level=WARN msg=\"run of a job seems to hang"), log.String())
				require.Equal(t, c.blocked, strings.Count(log.String(), "time of a job is blocked"), log.String())
			})
		})
	}
}

func TestJob_NeedsAnOperatorUntilItRunsOrIsRetired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(c *jobs.Config) { c.Cron, c.Logger = "0 1 * * 6", slog.New(slog.DiscardHandler) }) // it begins on a Saturday
		b.look = 5 * time.Minute / 2
		b.works(func(context.Context, time.Time) error { return dedup.NotNow(errors.New("server is down")) })
		stop := b.start()
		require.Empty(t, b.after(70*time.Minute))
		require.Equal(t, []triage.Kind{triage.JobRetrying}, b.after(15*time.Minute))
		stop()
		require.Equal(t, []triage.Kind{triage.JobAbandoned}, b.after(5*time.Minute), "its run is unfinished")

		b.works(func(context.Context, time.Time) error { return dedup.Permanent(errors.New("disk is full")) })
		stop = b.start()
		require.Equal(t, []triage.Kind{triage.JobFailed}, b.after(5*time.Minute))
		stop()
		time.Sleep(time.Minute)
		b.start()()
		require.Equal(t, []triage.Kind{triage.JobFailed}, b.after(2*24*time.Hour), "the failure outlives its process, and no run is due")
		require.Equal(t, []triage.Kind{triage.JobAbandoned, triage.JobFailed}, b.after(8*24*time.Hour))

		require.NoError(t, b.RetireJob(t.Context(), "nightly", "ann", "replaced"))
		require.Empty(t, b.after(time.Hour))
		b.works(nothing)
		stop = b.start()
		require.Empty(t, b.after(time.Minute))
		stop()
		require.Equal(t, []triage.Kind{triage.JobAbandoned}, b.after(8*24*time.Hour), "its process has taken the retirement back")
		require.Empty(t, b.after(30*24*time.Hour))
	})
}

func TestJob_FindsItsProgressAmongAnyNumberOfReports(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(*memory.Store) jobs.Store{
		"by asking":        func(st *memory.Store) jobs.Store { return st },
		"behind a wrapper": func(st *memory.Store) jobs.Store { return struct{ jobs.Store }{st} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, nil)
				b.start()()
				time.Sleep(65 * time.Minute)
				for i := range 1000 {
					other := store.Consumer{Name: fmt.Sprint("other-", i), Retention: time.Hour}
					require.NoError(t, b.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: other, Stamp: time.Now()}))
				}
				ctx, stop := context.WithTimeout(t.Context(), time.Minute)
				defer stop()
				var ran []string
				b.config.Do = func(_ context.Context, at time.Time) error { ran = append(ran, at.Format("15:04")); return nil }
				job, err := jobs.New(wrap(b.Store), b.config)
				require.NoError(t, err)
				require.NoError(t, job.Run(ctx))
				require.Equal(t, []string{"01:00"}, ran)
			})
		})
	}
}

// deaf is a store that refuses reports for a time.
type deaf struct {
	*memory.Store
	from, until time.Time
}

func (d deaf) ReportConsumer(ctx context.Context, report store.Report) error {
	if now := time.Now(); !now.Before(d.from) && now.Before(d.until) {
		return store.ErrUnavailable
	}
	return d.Store.ReportConsumer(ctx, report)
}

func TestJob_ReportsARunAsSoonAsTheStoreTakesItsReport(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, ends := setup(t, nil), time.Now().Add(time.Hour+5*time.Second)
		b.config.Do = func(context.Context, time.Time) error {
			time.Sleep(time.Until(ends))
			return nil
		}
		job, err := jobs.New(deaf{b.Store, ends, ends.Add(time.Second / 2)}, b.config)
		require.NoError(t, err)
		go func() { _ = job.Run(t.Context()) }()
		time.Sleep(time.Until(ends) + 2*time.Second)
		reports, err := b.Reports(t.Context(), 1)
		require.NoError(t, err)
		require.WithinDuration(t, ends, reports[0].Settings.Job.Last.Ended, 0)
	})
}
