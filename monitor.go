package oncebox

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// Handler returns what [Config].Listen serves, for a server of your own:
//
//	/metrics    for Prometheus, unless NoMetrics is set
//	/live       200 while the process answers
//	/ready      200 while the service runs and its database works; 503 before, and during shutdown
//	/details    what needs an operator, as JSON
//	/console/   the web console, if Console is set
func (s *Service[Tx]) Handler() http.Handler { return s.monitor.mux }

// monitor is what looks at a service: metrics, probes and the console.
type monitor struct {
	mux     *http.ServeMux
	ready   atomic.Bool
	closers []func()
	// expect makes the counters of consumers exist; nil without metrics.
	expect func(consumers ...string)
	// traffic counts for the console of any process, so it does not depend on the metrics.
	traffic *servicestate.TrafficCounter

	// The hooks of the metrics; nil without them.
	consumer func(context.Context, consumer.Event)
	sweeper  func(context.Context, consumer.SweepEvent)
	outbox   func(context.Context, outbox.Event)
	saga     func(context.Context, saga.Event)
	webhook  func(context.Context, webhook.Answered)
	request  func(context.Context, httpguard.Answered)
}

// newMonitor returns a monitor even with an error.
func newMonitor(db database, config Config) (*monitor, error) {
	m := &monitor{mux: http.NewServeMux(), traffic: servicestate.NewTrafficCounter()}
	return m, errors.Join(mistake.Within("Registry", m.addMetrics(db, config)), m.addProbes(db, config), m.addConsole(db, config))
}

// ofConsumer returns the hook that counts the deliveries of a consumer, for the metrics and the console.
func (m *monitor) ofConsumer(name string) func(context.Context, consumer.Event) {
	tally := m.traffic.Of(name)
	return both(m.consumer, func(_ context.Context, event consumer.Event) {
		switch event.Kind {
		case consumer.EventClaimed, consumer.EventReconciled:
			tally.Add(servicestate.Counts{Handled: 1})
		case consumer.EventDuplicate:
			tally.Add(servicestate.Counts{Duplicates: 1})
		case consumer.EventFailed, consumer.EventDead, consumer.EventUnavailable, consumer.EventAbandoned, consumer.EventLeaseLost:
			if event.Class != dedup.ClassCanceled { // its process is stopping
				tally.Add(servicestate.Counts{Failed: 1})
			}
		default: // it waits, or is not meant to run
		}
	})
}

// ofSagas is ofConsumer for all sagas.
func (m *monitor) ofSagas() func(context.Context, saga.Event) {
	return both(m.saga, func(_ context.Context, event saga.Event) {
		counts := servicestate.Counts{Handled: 1}
		if event.What == "overdue" {
			counts = servicestate.Counts{Failed: 1}
		}
		m.traffic.Of(servicestate.TrafficSaga + event.Saga).Add(counts)
	})
}

// ofRelay is ofConsumer for the relay.
func (m *monitor) ofRelay() func(context.Context, outbox.Event) {
	tally := m.traffic.Of(servicestate.TrafficOutbox)
	return both(m.outbox, func(_ context.Context, event outbox.Event) {
		switch event.Kind {
		case outbox.EventPublished:
			tally.Add(servicestate.Counts{Handled: int64(event.Count)})
		case outbox.EventParked:
			tally.Add(servicestate.Counts{Failed: int64(event.Count)})
		default: // it is about no message, or about one that was parked before
		}
	})
}

func (m *monitor) addMetrics(db database, config Config) error {
	if config.NoMetrics {
		return nil
	}
	registry := config.Registry
	var shown prometheus.Gatherer = registry
	if registry == nil {
		registry = prometheus.NewRegistry()
		shown = prometheus.Gatherers{registry, prometheus.DefaultGatherer}
	}
	made, err := metrics.New(metrics.Config{Registerer: registry})
	if err != nil {
		return err
	}
	m.consumer, m.sweeper, m.outbox, m.saga, m.webhook, m.request = made.Consumer, made.Sweeper, made.Outbox, made.Saga, made.Webhook, made.Request
	m.expect = made.Expect
	m.mux.Handle("GET /metrics", expose(shown))
	if db.pool != nil {
		err = made.Pool(db.pool)
	}
	return errors.Join(err, made.WatchStore(db.store, metrics.StoreConfig{Logger: slog.New(slog.DiscardHandler)})) // see logNeeds
}

// expose serves metrics in the format that the scraper asks for. Package promhttp does that too, but its tests make
// `go mod tidy` download 39 MB more for every service.
func expose(from prometheus.Gatherer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		families, _ := from.Gather()                             // a collector that fails must not hide the others
		format := expfmt.NegotiateIncludingOpenMetrics(r.Header) //nolint:staticcheck // the oldest version that we support lacks its successor
		w.Header().Set("Content-Type", string(format))
		encoder := expfmt.NewEncoder(w, format)
		for _, one := range families {
			if encoder.Encode(one) != nil { // the scraper has left
				return
			}
		}
		if closer, is := encoder.(expfmt.Closer); is {
			_ = closer.Close() // as above
		}
	}
}

func (m *monitor) addProbes(db database, config Config) error {
	config.Health.Logger = cmp.Or(config.Health.Logger, config.Logger)
	probes, err := health.New(db.store, config.Health)
	if err != nil {
		return err
	}
	m.mux.HandleFunc("GET /live", probes.Live)
	m.mux.HandleFunc("GET /details", probes.Details)
	m.mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		if !m.ready.Load() {
			http.Error(w, "the service is starting or stopping", http.StatusServiceUnavailable)
			return
		}
		probes.Ready(w, r)
	})
	return nil
}

func (m *monitor) addConsole(db database, config Config) error {
	if config.Console == nil {
		return nil
	}
	settings := *config.Console
	settings.Logger = cmp.Or(settings.Logger, config.Logger)
	if len(settings.Hosts) == 0 && isLoopback(config.Listen) { // against DNS rebinding
		settings.Hosts = []string{"localhost", "127.0.0.1", "::1"}
	}
	st, pool, err := db.apart(consoleConnections)
	if err != nil {
		return mistake.Within("Console", err)
	}
	if pool != nil {
		m.closers = append(m.closers, pool.Close)
	}
	pages, err := console.NewFor(st, settings)
	if err != nil {
		return err
	}
	m.closers = append([]func(){pages.Close}, m.closers...)
	m.mux.Handle("/console/", pages)
	return nil
}

func (m *monitor) close() {
	for _, one := range m.closers {
		one()
	}
}

// expectEvents makes the counters of all parts exist at 0, before any of them runs.
func (r *run) expectEvents() {
	if r.monitor.expect == nil {
		return
	}
	for _, one := range r.wired {
		r.monitor.expect(one.name)
	}
	r.monitor.expect(r.performs...)
	for _, one := range r.others {
		r.monitor.expect(one.name)
	}
}

// defaultLookEvery is the shortest threshold of the rules.
const defaultLookEvery = time.Minute

// logNeeds logs what begins and ends to need an operator, until ctx ends. It does not depend on scrapes of the metrics.
// Its first look comes after an interval, since the other processes of a deployment may be starting too.
func (r *run) logNeeds(ctx context.Context) {
	if r.config.LookEvery < 0 {
		return
	}
	journal := repair.NewJournal(r.db.roles, r.config.Logger)
	for deadline.Sleep(ctx, cmp.Or(r.config.LookEvery, defaultLookEvery)) {
		r.lookOnce(ctx, journal)
	}
}

func (r *run) lookOnce(ctx context.Context, journal *repair.Journal) {
	asking, cancel := context.WithTimeout(ctx, startTimeout)
	facts, err := triage.Gather(asking, r.db.roles, store.ReportsCurrent)
	cancel()
	if err != nil { // the parts that work on the database log its outages
		r.config.Logger.DebugContext(ctx, "service can't look at what needs an operator", "error", err)
		return
	}
	journal.Note(ctx, facts.Whole.Now, facts.Needs())
}
