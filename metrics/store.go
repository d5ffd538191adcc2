package metrics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [StoreConfig].
const (
	// defaultLookEvery is the default of [StoreConfig.Every]. It matches the usual scrape interval.
	defaultLookEvery = 15 * time.Second
	// defaultLookTimeout is the default of [StoreConfig.Timeout]: ample for a read, and short for a scrape.
	defaultLookTimeout = 3 * time.Second
)

// StoreConfig is the configuration of [Metrics.WatchStore]. The zero StoreConfig works.
type StoreConfig struct {
	// Every is how long the metrics are cached between scrapes. Defaults to 15 s.
	Every time.Duration
	// Timeout limits each read of the store, and so how long a scrape can block. It must be shorter than Prometheus's
	// scrape_timeout. Defaults to 3 s.
	Timeout time.Duration
	// Outage is how long a consumer's lag and report age are exported after its last report. After that it counts as
	// retired, as it does at once after `oncebox consumers retire`. Defaults to 30 days.
	Outage time.Duration
	// Logger receives a warning when a read finds that something needs an operator, and a line when that has ended.
	// Defaults to the current slog.Default.
	Logger *slog.Logger
}

// Store is the part of a store that [Metrics.WatchStore] reads. The stores of oncebox implement it. The
// metrics of deferred messages also need the role [store.DeferralReader].
type Store interface {
	store.Watched
	// State is as in [store.Operator].
	State(ctx context.Context) (store.OutboxState, error)
}

// WatchStore registers metrics for the state of the whole store. They are read during a scrape, from estimates and
// short lists, so the cost does not depend on table size. Only one store can be watched.
func (m *Metrics) WatchStore(st Store, config StoreConfig) error {
	if st == nil {
		return errors.New("watch store: store: missing")
	}
	for _, one := range []struct {
		field string
		value *time.Duration
		usual time.Duration
	}{{"Every", &config.Every, defaultLookEvery}, {"Timeout", &config.Timeout, defaultLookTimeout}, {"Outage", &config.Outage, 30 * 24 * time.Hour}} {
		if *one.value < 0 {
			return fmt.Errorf("watch store: %s: %v is negative", one.field, *one.value)
		}
		if *one.value == 0 {
			*one.value = one.usual
		}
	}
	found := roles.Of(st)
	c := &storeCollector{
		roles: found, config: config, descs: newStoreDescs(), consumers: newNamed(m.maxNames, itself),
		turn: make(chan struct{}, 1), sagas: map[string]bool{}, journal: repair.NewJournal(found, logs.Or(config.Logger)),
	}
	if err := m.registerer.Register(c); err != nil {
		return fmt.Errorf("watch store: %w", err)
	}
	return nil
}

// storeCollector caches its last read. It caches failures too, to spare a struggling store a query per scrape.
type storeCollector struct {
	roles     *roles.Store
	config    StoreConfig
	descs     *storeDescs
	consumers *named[string]

	turn    chan struct{} // guards the fields below; held during a read, which has a timeout
	next    time.Time
	seen    []prometheus.Metric
	journal *repair.Journal
	sagas   map[string]bool // consumers that have had instances
}

func (c *storeCollector) Describe(to chan<- *prometheus.Desc) {
	for _, one := range c.descs.all {
		to <- one
	}
}

func (c *storeCollector) Collect(to chan<- prometheus.Metric) {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	if !time.Now().Before(c.next) {
		c.seen = c.look()
		c.next = time.Now().Add(c.config.Every)
	}
	for _, one := range c.seen {
		to <- one
	}
}

// look reads the store. On failure it returns only oncebox_store_up, since earlier values may be stale.
func (c *storeCollector) look() []prometheus.Metric {
	ctx, cancel := context.WithTimeout(context.Background(), c.config.Timeout)
	defer cancel()
	facts, err := triage.Gather(ctx, c.roles, store.ReportsCurrent)
	if err != nil {
		return []prometheus.Metric{gauge(c.descs.up, 0)}
	}
	needs := facts.Needs()
	c.journal.Note(ctx, facts.Whole.Now, needs)
	return slices.Concat([]prometheus.Metric{gauge(c.descs.up, 1)}, c.whole(facts.Whole), c.ofConsumers(facts.Whole, facts.Reports), c.ofStandings(facts),
		c.ofDeferrals(facts.Pauses.Excuse(facts.Deferrals)), c.ofReports(facts.Reports), c.ofOutbox(facts.Outbox), c.ofNeeds(facts, needs))
}

func gauge(desc *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
}
