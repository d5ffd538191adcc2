package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
)

// Bucket bounds, in seconds.
var (
	// storeBuckets: from a claim on the same machine to one behind a failover.
	storeBuckets = []float64{0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30}
	// workBuckets: from a handler that writes a row to one that has its timeout raised.
	workBuckets = []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 30, 60, 120, 300}
	// ageBuckets: from a relay that is idle to one that was down overnight.
	ageBuckets = []float64{0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800, 7200, 43200}
)

// histogramOf has classic buckets and, for servers that ask for them, native ones, which need no
// choice of limits.
func histogramOf(name, help string, buckets []float64) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{
		Name: name, Help: help, Buckets: buckets,
		NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100, NativeHistogramMinResetDuration: time.Hour,
	}
}

// exemplar returns the trace ID in ctx as labels, or nil if the trace is not sampled and so cannot be looked up.
func exemplar(ctx context.Context) prometheus.Labels {
	if span := trace.SpanContextFromContext(ctx); span.IsSampled() {
		return prometheus.Labels{"trace_id": span.TraceID().String()}
	}
	return nil
}

// observe records a duration. It skips zero, which means that the phase did not run.
func observe(into prometheus.Observer, took time.Duration, seen prometheus.Labels) {
	if took <= 0 {
		return
	}
	if traced, able := into.(prometheus.ExemplarObserver); able && seen != nil {
		traced.ObserveWithExemplar(took.Seconds(), seen)
		return
	}
	into.Observe(took.Seconds())
}
