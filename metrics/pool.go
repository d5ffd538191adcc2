package metrics

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
)

var (
	poolWaited = prometheus.NewDesc("oncebox_pool_wait_seconds_total",
		"Time spent waiting for a connection because none was free.", nil, nil)
	poolWaits = prometheus.NewDesc("oncebox_pool_waits_total",
		"Waits for a connection because none was free.", nil, nil)
	poolConnections = prometheus.NewDesc("oncebox_pool_connections",
		"Connections of the pool, by their state.", []string{"state"}, nil)
	poolLimit = prometheus.NewDesc("oncebox_pool_connections_max",
		"Connections that the pool may open.", nil, nil)
)

// Pool registers metrics for the connection pool that handlers use. Only one pool can be registered. For database/sql,
// use Prometheus's collectors.NewDBStatsCollector.
func (m *Metrics) Pool(pool *pgxpool.Pool) error {
	if pool == nil {
		return errors.New("watch pool: pool: missing")
	}
	if err := m.registerer.Register(poolCollector{pool}); err != nil {
		return fmt.Errorf("watch pool: %w", err)
	}
	return nil
}

type poolCollector struct{ pool *pgxpool.Pool }

func (poolCollector) Describe(to chan<- *prometheus.Desc) {
	for _, one := range []*prometheus.Desc{poolWaited, poolWaits, poolConnections, poolLimit} {
		to <- one
	}
}

func (c poolCollector) Collect(to chan<- prometheus.Metric) {
	now := c.pool.Stat()
	to <- prometheus.MustNewConstMetric(poolWaited, prometheus.CounterValue, now.EmptyAcquireWaitTime().Seconds())
	to <- prometheus.MustNewConstMetric(poolWaits, prometheus.CounterValue, float64(now.EmptyAcquireCount()))
	to <- prometheus.MustNewConstMetric(poolLimit, prometheus.GaugeValue, float64(now.MaxConns()))
	for state, count := range map[string]int32{"used": now.AcquiredConns(), "idle": now.IdleConns(), "opening": now.ConstructingConns()} {
		to <- prometheus.MustNewConstMetric(poolConnections, prometheus.GaugeValue, float64(count), state)
	}
}
