package main

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/jobs"
)

// In this row, a message is the run of a job. Earlier scheduled times are the warm-up, so each way runs only the timed number of jobs.

const jobInterval = 2 * time.Second

// shortenWarmup lets the first job that finishes start the stopwatch.
func (t *turn) shortenWarmup() { t.stopwatch = newStopwatch(1, t.total-t.warmup, t.trips) }

// plainJobs starts a goroutine for each job, as a scheduler in memory does.
func plainJobs(ctx context.Context, t *turn) error {
	t.shortenWarmup()
	err := forEach(ctx, 0, t.total, t.total, func(ctx context.Context, _ int) error { return t.pool.Ping(ctx) })
	if err != nil {
		return err
	}
	return t.auditInvoices(ctx, forEach(ctx, 0, t.total, t.total, func(ctx context.Context, number int) error {
		return t.billPlainly(ctx, orderJSON(number))
	}))
}

// schedule chooses the scheduled time that is measured: the next one, once all jobs have run. It is safe for concurrent use.
type schedule struct {
	jobs int

	mu       sync.Mutex // guards the rest
	haveRun  map[int]bool
	measured time.Time
}

func (s *schedule) isMeasured(job int, at time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.haveRun[job] = true; len(s.haveRun) == s.jobs && s.measured.IsZero() {
		s.measured = time.Now().Truncate(jobInterval).Add(jobInterval)
	}
	return at.Equal(s.measured)
}

func scheduledJobs(ctx context.Context, t *turn) error {
	t.shortenWarmup()
	config := defaultsOn(nil)
	config.NoRelay = true
	s, times := oncebox.New(oncebox.Postgres(t.dsn), config), &schedule{jobs: t.total, haveRun: make(map[int]bool)}
	for number := range times.jobs {
		oncebox.AddJob(s, jobs.Config{Name: orderID(number), Every: jobInterval, CatchUp: jobs.All}, func(ctx context.Context, tx pgx.Tx, at time.Time) error {
			if !times.isMeasured(number, at) {
				return nil
			}
			defer t.add(1) // a stop lets the run commit
			return bill(ctx, tx, order{ID: orderID(number), Cents: 1250})
		})
	}
	return t.auditInvoices(ctx, serve(ctx, s, t.awaitAll))
}
