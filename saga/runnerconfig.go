package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store"
)

// RunnerConfig is the configuration of a runner. The zero RunnerConfig works.
type RunnerConfig struct {
	// Concurrency is the number of instances that run at once. A local step holds a connection, so the pool should
	// have one for each. Defaults to 16, or to the pool's size if that is less.
	Concurrency int
	// Lease is how long an instance waits after its process has died. It must exceed the Timeout of
	// every local step. Defaults to a minute.
	Lease time.Duration
	// PollMax is the longest interval between polls for instances that are due or that other processes have started.
	// Defaults to 1 s.
	PollMax time.Duration
	// LookAgain is the interval at which the unknown outcome of a leased step is rechecked. Defaults to a minute.
	LookAgain time.Duration
	// MaxDeaths is how many processes may die at one step of an instance before it is parked. After two deaths, such
	// instances run one at a time. At least 3; defaults to 5.
	MaxDeaths int
	// AnswerTopic is the topic from which [Runner.Answer] gets its messages, at most 255 bytes. Commands carry it, and
	// oncebox.HandleCommand answers there. Defaults to none; in a service, to the topic of its first SagaAnswers.
	AnswerTopic string
	// Tracer makes a span for each run of a step or a compensation, in the trace of its instance. Defaults to none.
	Tracer trace.Tracer
	// OnEvent is called for each [Event], concurrently. It must be quick; a panic in it is recovered and logged. Defaults to none.
	OnEvent func(context.Context, Event)
	// Logger gets a warning for each parked instance, with the command that shows it. It also gets an entry when the
	// store or a step's dependency fails, and when it recovers. Defaults to slog.Default at the time of logging; use
	// slog.New(slog.DiscardHandler) to disable logging.
	Logger *slog.Logger
}

// defaultConcurrency keeps two cores of a database busy.
const defaultConcurrency = 16

func (c RunnerConfig) withDefaults() RunnerConfig {
	c.Concurrency = cmp.Or(c.Concurrency, defaultConcurrency)
	c.MaxDeaths = cmp.Or(c.MaxDeaths, 5)
	c.Lease = cmp.Or(c.Lease, time.Minute)
	c.PollMax = cmp.Or(c.PollMax, time.Second)
	c.LookAgain = cmp.Or(c.LookAgain, time.Minute)
	if c.OnEvent == nil {
		c.OnEvent = func(context.Context, Event) {}
	}
	c.Logger = logs.Or(c.Logger)
	return c
}

func (c RunnerConfig) validate(known versions) error {
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	refuse(c.Concurrency < 1 || c.Concurrency > 1000, "Concurrency: %d is not from 1 to 1000", c.Concurrency)
	refuse(c.PollMax < minPoll || c.PollMax > time.Minute, "PollMax: %v is not from %v to 1m", c.PollMax, minPoll)
	refuse(c.LookAgain <= 0, "LookAgain: %v is not positive", c.LookAgain)
	refuse(c.MaxDeaths < 3, "MaxDeaths: %d is less than 3: a neighbour may have ended two processes", c.MaxDeaths)
	refuse(len(c.AnswerTopic) > store.MaxMessageTextBytes || !headers.IsPlain(c.AnswerTopic), "AnswerTopic: is no text of at most %d bytes", store.MaxMessageTextBytes)
	for name, all := range known {
		for _, one := range all {
			for i, step := range one.steps {
				refuse(step.do.kind == local && c.Lease <= step.timeout,
					"Lease: %v does not exceed the Timeout %v of step %q of saga %s", c.Lease, step.timeout, one.plan[i].Name, name)
			}
		}
	}
	return errors.Join(wrong...)
}
