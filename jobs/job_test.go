package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func nothing(context.Context, time.Time) error { return nil }

// bed is a store, with machines that run a job on it. Its time is that of a bubble of synctest, which begins at
// midnight of a first of January.
type bed struct {
	*memory.Store
	t      *testing.T
	config jobs.Config
	look   time.Duration // how often machines look, if not as usual
	lag    time.Duration // how long a new record is missing in lists

	mu     sync.Mutex
	work   func(context.Context, time.Time) error
	runs   []string // the local times for which runs began
	atWork int
	most   int // at work together
	events map[consumer.EventKind]int
}

// setup makes a bed with a job that runs every hour.
func setup(t *testing.T, change func(*jobs.Config)) *bed {
	t.Helper()
	b := &bed{Store: memory.New(), t: t, work: nothing, events: make(map[consumer.EventKind]int)}
	b.config = jobs.Config{
		Name: "nightly", Cron: "@hourly", Recovery: dedup.SafeToRepeat,
		OnEvent: func(_ context.Context, event consumer.Event) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.events[event.Kind]++
		},
	}
	if change != nil {
		change(&b.config)
	}
	return b
}

// start starts a machine, and returns what stops it.
func (b *bed) start() (stop func()) {
	b.t.Helper()
	config := b.config
	config.Do = func(ctx context.Context, at time.Time) error {
		b.mu.Lock()
		b.runs = append(b.runs, at.Format("01-02 15:04"))
		b.atWork++
		b.most = max(b.most, b.atWork)
		work := b.work
		b.mu.Unlock()
		defer func() {
			b.mu.Lock()
			b.atWork--
			b.mu.Unlock()
		}()
		return work(ctx, at)
	}
	job, err := jobs.New(lagging{b.Store, b.lag}, config)
	require.NoError(b.t, err)
	if b.look > 0 {
		jobs.Hasten(job, b.look, b.look)
	}
	ctx, cancel := context.WithCancel(b.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- job.Run(ctx) }()
	synctest.Wait()
	return func() {
		cancel()
		require.NoError(b.t, <-ended)
	}
}

// lagging is a store whose lists come from an index, as on DynamoDB.
type lagging struct {
	*memory.Store
	by time.Duration
}

func (l lagging) ListRecords(ctx context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	all, err := l.Store.ListRecords(ctx, which, limit)
	return slices.DeleteFunc(all, func(one store.RecordState) bool { return l.by > 0 && one.Now.Sub(one.CreatedAt) < l.by }), err
}

// began returns the runs since it was asked last.
func (b *bed) began() []string {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	runs := b.runs
	b.runs = nil
	return runs
}

// takes makes runs last that long, unless they are told to end.
func (b *bed) takes(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.work = func(ctx context.Context, _ time.Time) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// works is what runs do from now on.
func (b *bed) works(work func(context.Context, time.Time) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.work = work
}

// together is how many runs were at work at once.
func (b *bed) together() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.most
}

// told counts the events.
func (b *bed) told() map[consumer.EventKind]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.events)
}

func (b *bed) records(which store.RecordChoice) []store.RecordState {
	b.t.Helper()
	records, err := b.ListRecords(b.t.Context(), store.RecordQuery{Which: which}, 1000)
	require.NoError(b.t, err)
	return records
}

func TestJob_EachNightOfAYearHasOneRun(t *testing.T) {
	t.Parallel()
	for _, zone := range []string{"Europe/Berlin", "America/New_York"} {
		t.Run(zone, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, func(config *jobs.Config) { config.Cron, config.Zone = "30 2 * * *", zone })
				b.look = 6 * time.Hour
				for range 3 {
					defer b.start()()
				}
				time.Sleep(366 * 24 * time.Hour) // the year 2000
				runs := b.began()
				require.Len(t, runs, 366)
				days := make(map[string]string)
				for _, run := range runs {
					days[run[:5]] = run[6:]
				}
				require.Len(t, days, 366, "a day has two")
				shifted := map[string]string{"Europe/Berlin": "03-26", "America/New_York": "04-02"}[zone]
				require.Equal(t, "03:30", days[shifted])
				delete(days, shifted)
				require.Equal(t, []string{"02:30"}, slices.Compact(slices.Sorted(maps.Values(days))))
				require.Equal(t, map[consumer.EventKind]int{consumer.EventClaimed: 366}, b.told())
			})
		})
	}
}

func TestJob_ANewOneBeginsWithItsNextTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		time.Sleep(90 * time.Minute)
		defer b.start()()
		require.Empty(t, b.began())
		time.Sleep(30 * time.Minute)
		require.Equal(t, []string{"01-01 02:00"}, b.began())
	})
}

func TestJob_MissedTimesAreCaughtUpAsTheUserChooses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*jobs.Config)
		runs   []string
		missed int
	}{
		"the latest, by default":   {func(*jobs.Config) {}, []string{"01-01 05:00"}, 0},
		"all":                      {func(c *jobs.Config) { c.CatchUp = jobs.All }, []string{"01-01 02:00", "01-01 03:00", "01-01 04:00", "01-01 05:00"}, 0},
		"all that are not too old": {func(c *jobs.Config) { c.CatchUp, c.MaxLate = jobs.All, 2*time.Hour }, []string{"01-01 04:00", "01-01 05:00"}, 1},
		"none":                     {func(c *jobs.Config) { c.CatchUp = jobs.Never }, nil, 1},
		"none that is too old":     {func(c *jobs.Config) { c.MaxLate = 20 * time.Minute }, nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, c.change)
				stop := b.start()
				time.Sleep(119*time.Minute + 59*time.Second)
				stop()
				require.Equal(t, []string{"01-01 01:00"}, b.began())
				time.Sleep(3*time.Hour + 30*time.Minute)
				defer b.start()()
				defer b.start()()
				time.Sleep(time.Minute)
				require.Equal(t, c.runs, b.began())
				require.Len(t, b.records(store.ChooseFailed), c.missed)
				require.Equal(t, c.missed, b.told()[consumer.EventFailed], "it is said once")
				time.Sleep(30 * time.Minute)
				require.Equal(t, []string{"01-01 06:00"}, b.began())
			})
		})
	}
}

func TestJob_ALongRunIsNotOvertakenUnlessThatIsWanted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*jobs.Config)
		runs   []string
		most   int
	}{
		"one after the other": {func(*jobs.Config) {}, []string{"01-01 01:00", "01-01 04:00"}, 1},
		"each of them":        {func(c *jobs.Config) { c.CatchUp = jobs.All }, []string{"01-01 01:00", "01-01 02:00"}, 1},
		"none that is late":   {func(c *jobs.Config) { c.CatchUp = jobs.Never }, []string{"01-01 01:00"}, 1},
		"beside one another":  {func(c *jobs.Config) { c.Overlap = true }, []string{"01-01 01:00", "01-01 02:00", "01-01 03:00", "01-01 04:00"}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, c.change)
				b.takes(3*time.Hour + 10*time.Minute)
				for range 3 {
					defer b.start()()
				}
				time.Sleep(4*time.Hour + 11*time.Minute)
				require.Equal(t, c.runs, b.began())
				require.Equal(t, c.most, b.together())
				require.NotContains(t, b.told(), consumer.EventUnavailable, "who waits claims nothing")
			})
		})
	}
}

func TestJob_AnotherScheduleNeitherRunsAtOnceNorOverlaps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.takes(50 * time.Minute)
		stop := b.start()
		time.Sleep(65 * time.Minute)
		b.config.Cron = "2,15 * * * *" // 01:02 is over
		defer b.start()()
		time.Sleep(30 * time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
		b.takes(time.Minute)
		stop() // the new one goes on with the run of the old schedule, and does its own then
		time.Sleep(5 * time.Minute)
		require.ElementsMatch(t, []string{"01-01 01:00", "01-01 01:15"}, b.began())
		require.Equal(t, 1, b.together())
	})
}

func TestJob_AnotherScheduleCatchesNothingUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		stop := b.start()
		time.Sleep(70 * time.Minute)
		stop()
		time.Sleep(30 * time.Minute)
		b.config.Cron = "30 * * * *"
		defer b.start()()
		time.Sleep(49 * time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
		time.Sleep(time.Minute)
		require.Equal(t, []string{"01-01 02:30"}, b.began())
	})
}

func TestJob_ARunThatEndsItsProcessAgainAndAgainIsGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		key := jobs.KeyOf(time.Now())
		id, err := dedup.NewClaimID(b.config.Name, key)
		require.NoError(t, err)
		claim := store.RecordClaim{
			Claim: store.Claim{ID: id, Consumer: store.Consumer{Name: b.config.Name, Retention: time.Hour}}, Key: key, Lease: time.Second,
		}
		lease, _, err := b.Take(t.Context(), claim)
		require.NoError(t, err)
		for range defaults.JobMaxAttempts - 1 {
			time.Sleep(time.Minute)
			lease, err = b.Reclaim(t.Context(), claim, lease.LockVersion)
			require.NoError(t, err)
		}
		defer b.start()()
		defer b.start()()
		time.Sleep(time.Minute)
		require.Empty(t, b.began())
		failed := b.records(store.ChooseFailed)
		require.Len(t, failed, 1)
		require.Contains(t, failed[0].Reason, "abandoned")
	})
}

func TestJob_MachinesThatAreSetDifferentlyDoNotOverlapEither(t *testing.T) {
	t.Parallel()
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			b := setup(t, nil)
			b.takes(time.Minute)
			for _, catchUp := range []jobs.CatchUp{jobs.Latest, jobs.All} { // they begin with different times, at the same moment
				b.config.CatchUp = catchUp
				defer b.start()()
			}
			b.Advance(3*time.Hour + 30*time.Minute)
			time.Sleep(10 * time.Minute)
			require.ElementsMatch(t, []string{"01-01 01:00", "01-01 02:00", "01-01 03:00"}, b.began())
			require.Equal(t, 1, b.together())
		})
	}
}

func TestJob_RunsDoNotOverlapWhereListsLag(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(c *jobs.Config) { c.CatchUp = jobs.All })
		b.lag = 5 * time.Second
		b.takes(time.Minute)
		defer b.start()()
		defer b.start()()
		b.Advance(3*time.Hour + 30*time.Minute)
		time.Sleep(10 * time.Minute)
		require.Equal(t, []string{"01-01 01:00", "01-01 02:00", "01-01 03:00"}, b.began())
		require.Equal(t, 1, b.together())
	})
}

func TestJob_ARunThatAPersonReopensIsDoneAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(config *jobs.Config) { config.Recovery = dedup.Manual })
		b.takes(time.Hour)
		stop := b.start()
		time.Sleep(65 * time.Minute)
		stop()
		defer b.start()()
		time.Sleep(time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
		parked := b.records(store.ChooseUnresolved)
		require.Len(t, parked, 1)
		require.NoError(t, b.Resolve(t.Context(), store.Resolution{
			ClaimID: parked[0].ClaimID, Seen: parked[0].Record.LockVersion, Generation: 1, Verb: store.ResolveReopened, Who: "ada", Why: "nothing was sent",
		}, nil))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
	})
}

func TestJob_AShutdownLetsARunEndOrHandsItOver(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		takes time.Duration
		again []string
	}{"ends": {time.Hour + 6*time.Second, nil}, "is handed over": {2 * time.Hour, []string{"01-01 01:00"}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, func(config *jobs.Config) { config.Cron = "0 1 * * *" })
				b.takes(c.takes)
				stop := b.start()
				time.Sleep(time.Hour + time.Second)
				defer b.start()()
				time.Sleep(time.Hour)
				b.began()
				stopped := time.Now()
				stop()
				require.LessOrEqual(t, time.Since(stopped), defaults.ShutdownGrace+time.Second)
				time.Sleep(20 * time.Second)
				require.Equal(t, c.again, b.began())
			})
		})
	}
}

func TestJob_AFailedRunIsTriedAgainAndThenSaid(t *testing.T) {
	t.Parallel()
	failure := errors.New("no report today")
	for name, c := range map[string]struct {
		change func(*jobs.Config)
		work   func(context.Context, time.Time) error
		runs   int
	}{
		"three times":            {func(*jobs.Config) {}, func(context.Context, time.Time) error { return failure }, 3},
		"a panic is one":         {func(*jobs.Config) {}, func(context.Context, time.Time) error { panic("no report") }, 3},
		"for good":               {func(*jobs.Config) {}, func(context.Context, time.Time) error { return dedup.Permanent(failure) }, 1},
		"not where it may not":   {func(c *jobs.Config) { c.Recovery = dedup.Manual }, func(context.Context, time.Time) error { return failure }, 1},
		"as often as it is said": {func(c *jobs.Config) { c.MaxAttempts = 5 }, func(context.Context, time.Time) error { return failure }, 5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, c.change)
				b.work = c.work
				for range 3 {
					defer b.start()()
				}
				time.Sleep(70 * time.Minute)
				require.Len(t, b.began(), c.runs)
				failed := b.records(store.ChooseFailed)
				require.Len(t, failed, 1)
				require.Contains(t, failed[0].Reason, "no report")
				require.Equal(t, map[consumer.EventKind]int{consumer.EventFailed: c.runs}, b.told())
				time.Sleep(time.Hour)
				require.Len(t, b.began(), c.runs, "the next time has its own tries")
			})
		})
	}
}

func TestJob_WhatAServerRefusesIsToldAndOneRunStandsForAllAfterwards(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		b := setup(t, func(config *jobs.Config) { config.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		b.works(func(context.Context, time.Time) error {
			return dedup.NotNow(errors.New("permission denied for table report"))
		})
		stop := b.start()
		time.Sleep(5*time.Hour + 30*time.Minute)
		require.NotEmpty(t, b.began())
		b.works(nothing)
		time.Sleep(5 * time.Minute)
		require.Equal(t, []string{"01-01 05:00"}, b.began())
		stop()
		require.Regexp(t, `level=WARN msg="run of a job fails for a reason outside it.* class=infrastructure`, log.String())
		failed := b.records(store.ChooseFailed)
		require.Len(t, failed, 4)
		require.Contains(t, failed[0].Reason, "permission denied")
	})
}

func TestJob_AWriteThatFailsInTheEndIsTheReason(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.works(func(ctx context.Context, _ time.Time) error {
			return consumer.Settle(ctx, func(context.Context) error { return errors.New("no such column") })
		})
		defer b.start()()
		time.Sleep(70 * time.Minute)
		require.Len(t, b.began(), defaults.JobMaxAttempts)
		failed := b.records(store.ChooseFailed)
		require.Len(t, failed, 1)
		require.Contains(t, failed[0].Reason, "no such column")
	})
}

func TestJob_NotAllMissedTimesAreCaughtUpAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(config *jobs.Config) { config.CatchUp, config.Overlap = jobs.All, true })
		b.start()()
		time.Sleep(48*time.Hour + 30*time.Minute)
		b.takes(time.Minute)
		defer b.start()()
		time.Sleep(10 * time.Minute)
		require.Len(t, b.began(), 48)
		require.Equal(t, 10, b.together())
	})
}

func TestJob_ANewScheduleHasNoOldTimesForTheSecondMachineEither(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.takes(2 * time.Hour)
		stop := b.start()
		time.Sleep(2*time.Hour + 40*time.Minute + 30*time.Second) // 02:00 waits for the run
		b.config.Cron = "30 * * * *"
		defer b.start()()
		defer b.start()()
		stop()
		time.Sleep(10 * time.Minute)
		require.NotContains(t, b.began(), "01-01 02:30")
	})
}

func TestJob_ALongRunIsNoConsumerThatIsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.takes(10 * time.Hour)
		defer b.start()()
		time.Sleep(8 * time.Hour)
		seen, err := b.Overview(t.Context())
		require.NoError(t, err)
		require.Len(t, seen.Consumers, 1)
		require.Zero(t, seen.Consumers[0].Behind)
	})
}

func TestJob_ADatabaseClockThatIsSetDoublesAndStopsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		defer b.start()()
		defer b.start()()
		time.Sleep(time.Hour)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
		b.Advance(-30 * time.Minute)
		time.Sleep(40 * time.Minute) // 01:00 again
		require.Empty(t, b.began())
		b.Advance(100 * 24 * time.Hour)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"04-10 01:00"}, b.began())
		b.Advance(-100 * 24 * time.Hour)
		time.Sleep(time.Hour)
		require.Equal(t, []string{"01-01 02:00"}, b.began())
	})
}
