package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/greeting"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store"
)

const (
	// longestRun is the time after which a run's context is canceled.
	longestRun = 14 * 24 * time.Hour

	// onTime is how late a run may start and still count as on time, so that a database restart misses no run.
	onTime = time.Minute
)

// Config is the configuration of a job.
type Config struct {
	// Name is the job's stable name. It must be the same on all machines and unique among jobs and
	// consumers. At most 128 bytes. Required.
	Name string
	// Do is the job's function. at is the scheduled time, in the schedule's time zone, and is the same on
	// every retry. Required.
	Do func(ctx context.Context, at time.Time) error
	// Cron is the schedule as in crontab(5): minute, hour, day of the month, month, day of the week; or a
	// descriptor such as @hourly. Exactly one of Cron and Every is required.
	Cron string
	// Zone is the time zone of Cron, such as "Europe/Berlin". Defaults to UTC.
	Zone string
	// Every is the interval between runs, in whole seconds. It is counted from the Unix epoch so that all
	// machines agree: time.Hour runs on the hour.
	Every time.Duration
	// Recovery decides what happens to a run whose process died or had to stop. [dedup.SafeToRepeat]
	// restarts it, on another machine if there is one. [dedup.Manual] reports the interruption and leaves
	// it to an operator. Required, unless Transactional is set.
	Recovery dedup.Recovery
	// Transactional means that Do only writes, in the transaction that its context carries as in a consumer's handler. A run then
	// commits once or not at all, and is retried like one with dedup.SafeToRepeat. It may take an hour, or as long as the store lets
	// a transaction last. Do must not call other services or consumer.Settle.
	Transactional bool
	// CatchUp selects which missed runs to start late, after all processes were down, the database was
	// unavailable, or an earlier run took too long. Defaults to Latest.
	CatchUp CatchUp
	// MaxLate is how late a run may start. A later run fails and is reported as missed. Defaults to no
	// limit, or to a minute with Never.
	MaxLate time.Duration
	// Overlap lets a run start while an earlier one is active. Catch-up runs wait while ten runs are active.
	Overlap bool
	// MaxAttempts limits the attempts of a run with dedup.SafeToRepeat. Errors and crashes count; shutdowns
	// and database failures don't. An error marked by [dedup.Permanent] is not retried. Defaults to 3.
	MaxAttempts int
	// WarnAfter is how long a run may take before it counts as hanging: that is logged, and shown to operators. It cancels
	// nothing. Defaults to 15 minutes past the next scheduled time, or with Overlap past the third; negative: never.
	WarnAfter time.Duration
	// Lease is how long a process owns a run without a heartbeat; it is extended during the run. At least a
	// second. Defaults to a minute.
	Lease time.Duration
	// ShutdownGrace is how long a run may go on after the context of [Job.Run] has ended. Its own context ends then.
	// Defaults to 10 s; negative: no grace.
	ShutdownGrace time.Duration
	// Tracer, OnEvent and Logger work as in [consumer.Config].
	Tracer  trace.Tracer
	OnEvent func(context.Context, consumer.Event)
	Logger  *slog.Logger
}

// CatchUp selects which missed runs are started late.
type CatchUp string

// The catch-up policies. The zero CatchUp means Latest.
const (
	// Latest starts only the most recent missed run, which replaces the earlier ones.
	Latest CatchUp = "latest"
	// All starts every missed run, in order.
	All CatchUp = "all"
	// Never skips missed runs and waits for the next scheduled time.
	Never CatchUp = "never"
)

func (c Config) withDefaults() Config {
	if c.Transactional {
		c.Recovery = dedup.SafeToRepeat
	}
	c.CatchUp = cmp.Or(c.CatchUp, Latest)
	c.Lease = cmp.Or(c.Lease, defaults.JobLease)
	c.MaxAttempts = cmp.Or(c.MaxAttempts, defaults.JobMaxAttempts)
	if c.CatchUp == Never {
		c.MaxLate = cmp.Or(c.MaxLate, onTime)
	}
	c.Logger = logs.Or(c.Logger)
	return c
}

// validate expects the defaults to be filled in; the consumer checks the rest.
func (c Config) validate() error {
	var wrong []error
	if c.Do == nil {
		wrong = append(wrong, errors.New("Do: missing; it is what the job does"))
	}
	switch c.Recovery {
	case dedup.SafeToRepeat, dedup.Manual:
	default:
		wrong = append(wrong, errors.New("Recovery: missing or unknown; use dedup.SafeToRepeat if an interrupted run may be restarted, else dedup.Manual"))
	}
	switch c.CatchUp {
	case Latest, All, Never:
	default:
		wrong = append(wrong, fmt.Errorf("CatchUp: unknown value of %d bytes; use Latest, All or Never", len(c.CatchUp)))
	}
	if c.MaxLate < 0 {
		wrong = append(wrong, fmt.Errorf("MaxLate: %v is negative", c.MaxLate))
	}
	return errors.Join(wrong...)
}

// leased is the configuration of the consumer whose intents are the times of the schedule.
func (c Config) leased() consumer.LeasedConfig {
	recovery := consumer.Manual()
	if c.Recovery == dedup.SafeToRepeat {
		recovery = consumer.SafeToRepeat(100 * longestRun) // MaxAttempts is the limit
	}
	return consumer.LeasedConfig{
		Config: consumer.Config{
			Name: c.Name, Key: consumer.NoMessages(), HandlerTimeout: longestRun, ShutdownGrace: c.ShutdownGrace, BusyHold: -1,
			MaxAttempts: c.MaxAttempts, Tracer: c.Tracer, OnEvent: c.ownEvents(), Logger: c.Logger,
		},
		Recovery: recovery, Lease: c.Lease, NewKeys: -1, Answers: consumer.AnswerConfig{Policy: consumer.KeepNothing},
	}
}

// longestTransaction is twice the age at which an open transaction needs an operator.
const longestTransaction = time.Hour

// transactional is the configuration of the consumer whose claims commit with the writes of a transactional job. The record of a run
// only says who works on it, and how often it has failed.
func (c Config) transactional(bounds store.Bounds) consumer.Config {
	timeout := longestTransaction
	if bounds.Handler > 0 {
		timeout = min(timeout, bounds.Handler)
	}
	return consumer.Config{Name: c.Name, Key: consumer.NoMessages(), HandlerTimeout: timeout, ShutdownGrace: -1, Logger: c.Logger}
}

// ownEvents wraps OnEvent to drop the routine events about runs that another process has claimed.
func (c Config) ownEvents() func(context.Context, consumer.Event) {
	if c.OnEvent == nil {
		return nil
	}
	if greeting.Accepts(c.OnEvent) {
		c.OnEvent(context.Background(), consumer.Event{Consumer: c.Name})
	}
	return func(ctx context.Context, event consumer.Event) {
		switch event.Verdict {
		case dedup.Busy, dedup.Replay, dedup.FailedBefore, dedup.Expired:
		default:
			c.OnEvent(ctx, event)
		}
	}
}

// settings are those that the job reports.
func (c Config) settings() store.Settings {
	return store.Settings{
		Path: "leased", Front: "schedule", Retention: consumer.DefaultRetention, HandlerTimeout: longestRun,
		Lease: c.Lease, Recovery: string(c.Recovery), Answers: string(consumer.KeepNothing),
	}
}
