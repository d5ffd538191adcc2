package jobs_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// The same program runs on every machine. What it writes through consumer.Settle is committed with the end of
// its run, once.
func ExampleNew() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		log.Fatal(err)
	}
	st, err := postgres.New(pool, postgres.Config{}) // after `oncebox migrate up`
	if err != nil {
		log.Fatal(err)
	}
	nightly, err := jobs.New(st, jobs.Config{Name: "nightly", Do: report, Cron: "30 2 * * *", Recovery: dedup.SafeToRepeat})
	if err != nil {
		log.Fatal(err)
	}
	_ = nightly.Run(ctx) // until the process is told to stop
}

func report(ctx context.Context, at time.Time) error {
	sold, err := count(ctx, at) // takes as long as it takes, and holds no transaction open
	if err != nil {
		return err
	}
	return consumer.Settle(ctx, func(ctx context.Context) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO report (night, sold) VALUES ($1, $2)`, at, sold)
		return err
	})
}

// count stands for what is slow.
func count(context.Context, time.Time) (int, error) { return 42, nil }

// shortBefore makes a table for the reports, and sets the clock to two seconds before half past two.
const shortBefore = `
CREATE TABLE report (night timestamptz PRIMARY KEY, sold integer);
CREATE TABLE began AS SELECT clock_timestamp() AS at;
CREATE OR REPLACE FUNCTION oncebox.clock() RETURNS timestamptz LANGUAGE sql AS
  'SELECT timestamptz ''2030-01-01 02:29:58Z'' + (clock_timestamp() - at) FROM public.began'`

func TestExampleNew_WritesItsReportAndEndsWhenItIsTold(t *testing.T) {
	conn := pgtest.Example(t, shortBefore, func() {
		var watching sync.WaitGroup
		defer watching.Wait()
		watching.Go(func() {
			conn, err := pgx.Connect(t.Context(), os.Getenv("ONCEBOX_POSTGRES_DSN"))
			for reports := 0; err == nil && reports == 0; time.Sleep(20 * time.Millisecond) {
				err = conn.QueryRow(t.Context(), `SELECT count(*) FROM report`).Scan(&reports)
			}
			assert.NoError(t, err)
			assert.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
		})
		ExampleNew()
	})
	var night time.Time
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT night FROM report WHERE sold = 42`).Scan(&night))
	require.Equal(t, time.Date(2030, 1, 1, 2, 30, 0, 0, time.UTC), night.UTC())
}

// Three machines have the job, and one of them does it.
func ExampleJob_Run() {
	st := memory.New()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	done := make(chan error)
	for range 3 {
		job, err := jobs.New(st, jobs.Config{
			Name: "tick", Every: time.Second, Recovery: dedup.SafeToRepeat,
			Do: func(context.Context, time.Time) error {
				fmt.Println("done")
				stop()
				return nil
			},
		})
		if err != nil {
			panic(err)
		}
		go func() { done <- job.Run(ctx) }()
	}
	for range 3 {
		if err := <-done; err != nil {
			panic(err)
		}
	}
	// Output: done
}
