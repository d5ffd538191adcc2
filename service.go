package oncebox

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/ondemand"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// Config is the configuration of a service. All settings are listed with their defaults at
// https://github.com/oncebox/oncebox/blob/main/docs/settings.md
type Config struct {
	// Broker delivers the messages of handlers, and takes those of the outbox; see package broker. Required, unless the
	// service has no relay, and no handlers but those with a subscriber of the program. It has no relay with NoRelay, or without an outbox.
	Broker broker.Broker
	// BrokerName tells the services of a database that their brokers are one, although they reach it under different hosts. Give all of
	// them the same name before an address changes. Defaults to none: NATS or RabbitMQ under another host is another broker, and is refused.
	BrokerName string
	// Migrate creates or upgrades the tables of oncebox at the start. That takes a role that may, and a connection
	// without a pooler in transaction mode. Otherwise Run names the command if the tables are missing or too old.
	Migrate bool
	// WaitForServers is how long Run waits at its start for a database or a broker that is not up, before it returns their
	// error. Defaults to 2 minutes; negative: without a limit. With time.Nanosecond it asks only once.
	WaitForServers time.Duration
	// Listen is the address for operators, such as "localhost:8080", at which the service serves [Service.Handler].
	// That has no login, so keep it from the public. Defaults to none.
	Listen string

	// Encryption encrypts messages, dead letters, sagas' data and answers in the database; see [postgres.Config]. Package
	// consumer/sealed has keys for it. Defaults to that of the database's own Config, if any.
	Encryption store.AEAD

	// NoRelay and NoSweeper are for services whose outbox is published, or whose claims are swept, by another process.
	NoRelay, NoSweeper bool
	// NoMetrics records no metrics, and NoSignals leaves SIGTERM and SIGINT to the program.
	NoMetrics, NoSignals bool
	// LookEvery is how often the service looks for what `oncebox stuck` lists, to log when each thing begins and ends. A
	// look takes a few short queries. Defaults to a minute; negative: never.
	LookEvery time.Duration

	// Console adds the web console to [Service.Handler]. The zero console.Config is read-only. Defaults to none.
	Console *console.Config
	// Relay, Sweeper, Sagas and Health hold the settings of those parts. Their OnEvent is called after the metrics.
	Relay   outbox.RelayConfig
	Sweeper consumer.SweeperConfig
	Sagas   saga.RunnerConfig
	Health  health.Config
	// Registry is where the metrics are registered. Defaults to one of the service's own, which /metrics shows together
	// with prometheus.DefaultGatherer.
	Registry *prometheus.Registry
	// Tracer and Logger are for all parts that have none of their own. They default to none, and to slog.Default.
	Tracer trace.Tracer
	Logger *slog.Logger
}

// Service is a program's handlers and all that runs around them. Tx is the type of the handlers' transaction.
//
// Add everything before [Service.Run]; adding to a service that runs panics. Nothing that adds returns an error: Run
// reports them all.
type Service[Tx any] struct {
	core
	txFrom   func(context.Context) (Tx, error)
	appender func(baseStore, Tx) store.Appender
}

// core is the part of a service that does not depend on the type of its transaction.
type core struct {
	asFunction
	forTests
	config  Config
	db      database
	types   msgtype.Registry
	monitor *monitor
	warned  logs.Tally
	running atomic.Pointer[run] // nil until it has started
	firsts  chan struct{}       // has a value if a consumer has had the first message of a type

	mu            sync.Mutex // guards the rest until started is set; after that it does not change
	started       bool
	onDemand      bool // it is a function, and Run is not called
	unusable      bool // the database's configuration is wrong
	wrong         []error
	consumers     []*subscriber
	edits         []edit
	hooks         *hooks   // nil without processors of package cqrs, whose consumers are not known in advance
	performs      []string // the names of performers
	webhookTopics []string
	others        []part
	sagas         []saga.Runnable
	sagaFacts     []sagaFacts // one for each of sagas
	wrongSaga     bool        // one is missing from sagas
	runner        func() (*saga.Runner, error)
	servers       []server
	workers       []func(context.Context) error
	routers       []*message.Router // the program's own
}

// New returns a service on db. It connects to nothing yet.
func New[Tx any](db Database[Tx], config Config) *Service[Tx] {
	s := &Service[Tx]{txFrom: db.txFrom, appender: db.appender}
	s.asFunction = ondemand.HandleOf(s.becomeFunction)
	s.forTests = rehearsal.HandleOf(s.takeApart, s.consumerNamed)
	config.Logger = logs.Or(config.Logger)
	s.config, s.runner, s.firsts = config, sync.OnceValues(s.newRunner), make(chan struct{}, 1)
	err := errors.New("missing; use Postgres, Pool, SQL or On")
	if db.open != nil {
		s.db, err = db.open(config)
	}
	if err != nil {
		s.db, s.unusable = unusable(err), true
		s.wrong = append(s.wrong, mistake.Within("database", err))
	}
	s.db.roles = roles.Of(s.db.store)
	if s.db.roles.Deferring != nil && s.db.roles.DeferralReader == nil {
		s.wrong = append(s.wrong, mistake.Within("database", errNoDeferralReader))
	}
	s.monitor, err = newMonitor(s.db, config)
	s.wrong = append(s.wrong, err)
	return s
}

// Store returns the service's store, for the parts of oncebox that a program builds itself. It returns nil for a
// [Backend] that lacks a role of [Store]; see [Service.Backend].
func (s *Service[Tx]) Store() Store {
	whole, _ := s.db.store.(Store)
	return whole
}

// Backend returns the store that was given to [On], or nil.
func (s *Service[Tx]) Backend() Backend[Tx] {
	given, _ := s.db.backend.(Backend[Tx])
	return given
}

// add changes the service, and keeps the mistake that it returns for Run.
func (c *core) add(change func() error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.started {
		panic("oncebox: the service is changed after Run")
	}
	c.wrong = append(c.wrong, change())
}

// reasons returns the error of a constructor without the words that name the constructor.
func reasons(err error) error { return cmp.Or(errors.Unwrap(err), err) }

// both returns a hook that calls first, and then second if there is one.
func both[E any](first, second func(context.Context, E)) func(context.Context, E) {
	switch {
	case first == nil:
		return second
	case second == nil:
		return first
	}
	return func(ctx context.Context, event E) {
		first(ctx, event)
		second(ctx, event)
	}
}
