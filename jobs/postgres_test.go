package jobs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// Either store of Postgres will do.
var _, _ jobs.Store = (*postgres.Store)(nil), (*postgres.SQLStore)(nil)

// machineVariable tells the test binary to be a machine with a job, and which.
const machineVariable = "ONCEBOX_JOB_MACHINE"

// machine is what one is told.
type machine struct {
	DSN, Schema string
	Name        string
	// Ahead is how far its clock is ahead.
	Ahead time.Duration
	// Hangs makes its runs last for ever.
	Hangs bool
	// CatchUp, Recovery and Lease are the job's, which runs each second.
	CatchUp  jobs.CatchUp
	Recovery dedup.Recovery
	Lease    time.Duration
}

func TestMain(m *testing.M) {
	told := os.Getenv(machineVariable)
	if told == "" {
		os.Exit(m.Run())
	}
	var one machine
	err := json.Unmarshal([]byte(told), &one)
	if err == nil {
		err = one.run(context.Background())
	}
	fmt.Fprintln(os.Stderr, "machine:", err)
	os.Exit(1)
}

// run does the job until somebody kills it. Each run notes that it has begun, and what it settles.
func (m machine) run(ctx context.Context) error {
	pool, err := pgxpool.New(ctx, m.DSN)
	if err != nil {
		return err
	}
	st, err := postgres.New(pool, postgres.Config{Schema: m.Schema})
	if err != nil {
		return err
	}
	config := jobs.Config{Name: "nightly", Every: time.Second, CatchUp: m.CatchUp, Recovery: m.Recovery, Lease: m.Lease}
	config.Do = func(ctx context.Context, at time.Time) error {
		if _, err := pool.Exec(ctx, `INSERT INTO `+m.Schema+`.begun (at, machine) VALUES ($1, $2)`, at, m.Name); err != nil {
			return err
		}
		err := consumer.Settle(ctx, func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx)
			if err == nil {
				_, err = tx.Exec(ctx, `INSERT INTO `+m.Schema+`.done (at, machine) VALUES ($1, $2)`, at, m.Name)
			}
			return err
		})
		if m.Hangs {
			<-ctx.Done()
			return ctx.Err()
		}
		return err
	}
	job, err := jobs.New(st, config)
	if err != nil {
		return err
	}
	jobs.Hasten(job, 100*time.Millisecond, time.Second)
	jobs.SetClock(job, m.Ahead)
	return job.Run(ctx)
}

// farm is a database for machines.
type farm struct {
	*pgtest.DB
	*postgres.Store
	t *testing.T
}

func openFarm(t *testing.T) *farm {
	t.Helper()
	db := pgtest.Migrated(t)
	for _, table := range []string{"begun", "done"} {
		_, err := db.Pool.Exec(t.Context(), `CREATE TABLE `+db.Schema+`.`+table+` (at timestamptz NOT NULL, machine text NOT NULL)`)
		require.NoError(t, err)
	}
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return &farm{db, st, t}
}

// start starts a machine as a process of its own, and returns what kills it.
func (f *farm) start(m machine) (kill func()) {
	f.t.Helper()
	m.DSN, m.Schema = f.DSN, f.Schema
	process := child.Self(f.t.Context(), child.JSON(machineVariable, m))
	var said bytes.Buffer
	process.Stderr = &said
	require.NoError(f.t, process.Start())
	return func() {
		require.NoError(f.t, process.Process.Kill())
		_ = process.Wait()
		require.NotContains(f.t, said.String(), "machine:", "it has ended by itself")
	}
}

// eventually waits until a count of rows is as wanted.
func (f *farm) eventually(count string, wanted func(int) bool) {
	f.t.Helper()
	var rows int
	require.Eventually(f.t, func() bool {
		return f.Pool.QueryRow(f.t.Context(), strings.ReplaceAll(count, "$schema", f.Schema)).Scan(&rows) == nil && wanted(rows)
	}, 30*time.Second, 20*time.Millisecond, count)
}

func atLeast(least int) func(int) bool { return func(rows int) bool { return rows >= least } }

func TestJob_EachTimeHasOneRunAlthoughClocksAreMinutesApart(t *testing.T) {
	t.Parallel()
	f := openFarm(t)
	for name, ahead := range map[string]time.Duration{"slow": -7 * time.Minute, "right": 0, "fast": 5 * time.Minute} {
		defer f.start(machine{Name: name, Ahead: ahead, CatchUp: jobs.All, Recovery: dedup.SafeToRepeat})()
	}
	f.eventually(`SELECT count(DISTINCT at) FROM $schema.done`, atLeast(5))
	f.eventually(`SELECT count(*) - count(DISTINCT at) FROM $schema.begun`, func(doubled int) bool { return doubled == 0 })
	f.eventually(`SELECT extract(epoch FROM max(at) - min(at))::int + 1 - count(*) FROM $schema.begun`, func(lost int) bool { return lost == 0 })

	reports, err := f.Reports(t.Context(), 10)
	require.NoError(t, err)
	skews := make(map[time.Duration]bool)
	for _, one := range reports {
		skews[one.Skew.Round(time.Minute)] = true
		require.NotNil(t, one.Settings.Job)
	}
	require.Equal(t, map[time.Duration]bool{-7 * time.Minute: true, 0: true, 5 * time.Minute: true}, skews)
}

func TestJob_AKilledRunIsTakenOverOrSaid(t *testing.T) {
	t.Parallel()
	for recovery, becomes := range map[dedup.Recovery]dedup.Status{dedup.SafeToRepeat: dedup.Completed, dedup.Manual: dedup.Failed} {
		t.Run(string(recovery), func(t *testing.T) {
			t.Parallel()
			f := openFarm(t)
			kill := f.start(machine{Name: "first", Hangs: true, Recovery: recovery, Lease: time.Second})
			f.eventually(`SELECT count(*) FROM $schema.begun`, atLeast(1))
			defer f.start(machine{Name: "second", Recovery: recovery, Lease: time.Second})()
			kill()
			f.eventually(`SELECT count(*) FROM $schema.done`, atLeast(3))

			var at time.Time
			require.NoError(t, f.Pool.QueryRow(t.Context(), `SELECT at FROM `+f.Schema+`.begun WHERE machine = 'first'`).Scan(&at))
			claim, err := dedup.NewClaimID("nightly", jobs.KeyOf(at))
			require.NoError(t, err)
			record, err := f.FindRecord(t.Context(), claim)
			require.NoError(t, err)
			require.Equal(t, becomes, record.Record.Status)
			done := f.Counts(t, `SELECT machine, count(*)::int FROM %s WHERE at = '`+at.Format(time.RFC3339)+`' GROUP BY 1`, "done")
			require.Equal(t, map[dedup.Status]map[string]int{dedup.Completed: {"second": 1}, dedup.Failed: {}}[becomes], done, "what it has settled")
		})
	}
}

func TestJob_ATimeAtWhichTheDatabaseIsAwayIsCaughtUp(t *testing.T) {
	t.Parallel()
	f := openFarm(t)
	var away atomic.Bool
	config, err := pgxpool.ParseConfig(f.DSN)
	require.NoError(t, err)
	dial := config.ConnConfig.DialFunc
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if away.Load() {
			return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("connection refused")}
		}
		return dial(ctx, network, address)
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{Schema: f.Schema})
	require.NoError(t, err)

	clock := func(now string) {
		_, err := f.Pool.Exec(t.Context(), `CREATE OR REPLACE FUNCTION `+f.Schema+`.clock() RETURNS timestamptz LANGUAGE sql AS $$ SELECT timestamptz '`+now+`' $$`)
		require.NoError(t, err)
	}
	clock("2030-01-01 23:59:00Z")
	runs := make(chan time.Time, 10)
	job, err := jobs.New(st, jobs.Config{
		Name: "nightly", Cron: "@midnight", Recovery: dedup.SafeToRepeat,
		Do: func(_ context.Context, at time.Time) error { runs <- at; return nil },
	})
	require.NoError(t, err)
	jobs.Hasten(job, 20*time.Millisecond, time.Minute)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- job.Run(ctx) }()
	f.eventually(`SELECT count(*) FROM $schema.report`, atLeast(1))

	away.Store(true)
	pool.Reset()
	clock("2030-01-02 00:00:00Z")
	require.Eventually(t, func() bool { return pool.Stat().TotalConns() == 0 }, 10*time.Second, time.Millisecond)
	clock("2030-01-02 00:20:00Z")
	require.Empty(t, runs)
	away.Store(false)
	require.Equal(t, time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC), (<-runs).UTC())
	stop()
	require.NoError(t, <-ended)
	require.Empty(t, runs)

	reports, err := f.Reports(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, time.Date(2030, 1, 2, 0, 20, 0, 0, time.UTC), reports[0].Settings.Job.Through.UTC(), "whoever comes next goes on there")
	completed, err := f.ListRecords(t.Context(), store.RecordQuery{Which: store.ChooseCompleted}, 10)
	require.NoError(t, err)
	require.Len(t, completed, 1)
}
