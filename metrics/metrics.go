package metrics

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncebox/oncebox/internal/engine/greeting"
)

// defaultMaxNames is the default of [Config.MaxNames]. Most programs have fewer consumers.
const defaultMaxNames = 100

// Config is the configuration of [New]. The zero Config works.
type Config struct {
	// Registerer is where the metrics are registered. Defaults to prometheus.DefaultRegisterer.
	Registerer prometheus.Registerer
	// MaxNames limits the number of consumers, sagas and senders that get their own series, in case a program
	// generates names at run time. Further names are reported as "other". Defaults to 100.
	MaxNames int
}

// Metrics records oncebox's events as Prometheus metrics. It is safe for concurrent use.
type Metrics struct {
	registerer prometheus.Registerer
	maxNames   int

	consumers *named[*consumerSeries]
	sagas     *named[string]
	senders   *named[string]
	guards    *named[string]

	outbox  outboxSeries
	sweeper sweeperSeries

	sagaEvents, webhooks, requests *prometheus.CounterVec
}

// New registers the event metrics. It fails if any is already registered, so use one [Metrics] per process.
func New(config Config) (*Metrics, error) {
	if config.Registerer == nil {
		config.Registerer = prometheus.DefaultRegisterer
	}
	if config.MaxNames == 0 {
		config.MaxNames = defaultMaxNames
	}
	if config.MaxNames < 0 {
		return nil, fmt.Errorf("new metrics: MaxNames: %d is negative", config.MaxNames)
	}
	m := &Metrics{
		registerer: config.Registerer, maxNames: config.MaxNames,
		sagas: newNamed(config.MaxNames, itself), senders: newNamed(config.MaxNames, itself), guards: newNamed(config.MaxNames, itself),
	}
	add := &maker{to: config.Registerer}
	m.consumers = newNamed(config.MaxNames, newConsumerVectors(add).series)
	m.outbox, m.sweeper = newOutboxSeries(add), newSweeperSeries(add)
	m.sagaEvents = add.counters("oncebox_saga_events_total", "Events of saga instances.", "saga", "event")
	m.webhooks = add.counters("oncebox_webhook_requests_total", "Webhook requests, by response status.", "sender", "status")
	m.requests = add.counters("oncebox_http_requests_total", "Requests that need an Idempotency-Key, by how they were answered.", "consumer", "answer")
	if err := errors.Join(add.failed...); err != nil {
		return nil, fmt.Errorf("new metrics: %w", err)
	}
	greeting.Accept(m.Consumer)
	greeting.Accept(m.Webhook)
	return m, nil
}

// maker creates and registers metrics, and collects the errors.
type maker struct {
	to     prometheus.Registerer
	failed []error
}

func register[C prometheus.Collector](m *maker, made C) C {
	if err := m.to.Register(made); err != nil {
		m.failed = append(m.failed, err)
	}
	return made
}

func (m *maker) counter(name, help string) prometheus.Counter {
	return register(m, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
}

func (m *maker) counters(name, help string, labels ...string) *prometheus.CounterVec {
	return register(m, prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels))
}

func (m *maker) gauge(name, help string) prometheus.Gauge {
	return register(m, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
}

func (m *maker) histograms(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return register(m, prometheus.NewHistogramVec(histogramOf(name, help, buckets), labels))
}
