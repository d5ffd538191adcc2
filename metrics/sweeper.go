package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
)

// sweeperSeries are the metrics of the sweepers of this process.
type sweeperSeries struct {
	removed  *prometheus.CounterVec
	failures prometheus.Gauge
}

func newSweeperSeries(add *maker) sweeperSeries {
	s := sweeperSeries{
		removed:  add.counters("oncebox_sweep_removed_total", "Rows that this process has deleted, by part of the store.", "part"),
		failures: add.gauge("oncebox_sweep_failures", "Consecutive sweep failures in this process."),
	}
	for _, part := range store.SweepParts() {
		s.removed.WithLabelValues(string(part))
	}
	return s
}

// Sweeper records a sweeper's events. Use it as OnEvent in [consumer.SweeperConfig], unless Dry is set: a dry run
// reports rows that it has not deleted.
func (m *Metrics) Sweeper(_ context.Context, event consumer.SweepEvent) {
	m.sweeper.removed.WithLabelValues(string(event.Part)).Add(float64(event.Removed))
	m.sweeper.failures.Set(float64(event.Failures))
}
