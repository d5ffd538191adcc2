package metrics

import (
	"cmp"
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// consumerVectors are the metrics of all consumers.
type consumerVectors struct {
	duplicates, lockTimeouts, mismatches, created, reclaims  *prometheus.CounterVec
	unknownCommits, leasesLost, heartbeats, windows, flooded *prometheus.CounterVec
	deliveries, failedRuns, dead, observed                   *prometheus.CounterVec
	processing, claiming, committing, transaction, waited    *prometheus.HistogramVec

	deferred *prometheus.CounterVec
	lanes    *lanesCollector
}

func newConsumerVectors(add *maker) *consumerVectors {
	count := func(name, help string, more ...string) *prometheus.CounterVec {
		return add.counters(name, help, append([]string{"consumer"}, more...)...)
	}
	measure := func(name, help string, buckets []float64) *prometheus.HistogramVec {
		return add.histograms(name, help, buckets, "consumer")
	}
	return &consumerVectors{
		duplicates:   count("idempotency_duplicates_blocked_total", "Duplicates that were acked, or given the stored answer."),
		lockTimeouts: count("idempotency_lock_timeouts_total", "Deliveries that timed out waiting for a claim or record held by another delivery."),
		mismatches:   count("idempotency_fingerprint_mismatches_total", "Keys that were reused with a different fingerprint."),
		created:      count("idempotency_keys_created_total", "Intents that were claimed for the first time."),
		reclaims:     count("idempotency_orphan_reclaims_total", "Records that were taken over from an owner whose lease had expired."),

		unknownCommits: count("oncebox_unknown_commits_total", "Deliveries during which the response to a COMMIT was lost."),
		leasesLost:     count("oncebox_leases_lost_total", "Results that were discarded because another process had taken over the record."),
		heartbeats:     count("oncebox_heartbeat_failures_total", "Deliveries whose lease could not be extended while the handler ran."),
		windows:        count("oncebox_provider_window_blocks_total", "Deliveries whose call was not made because the provider window had expired."),
		flooded:        count("oncebox_flooded_total", "Intents that were refused because their scope used too many new keys."),

		deferred: count("oncebox_failures_deferred_total", "Messages that were deferred after a failure, and acked."),
		lanes:    register(add, newLanesCollector()),

		deliveries: count("oncebox_deliveries_total", "Deliveries, by outcome.", "outcome"),
		failedRuns: count("oncebox_failed_runs_total", "Deliveries whose handler ran without a committed result, by the class of the failure.", "class"),
		dead:       count("oncebox_dead_letters_total", "Messages that were dead-lettered, by the class of the failure.", "class"),
		observed:   count("oncebox_observed_total", "Deliveries in observe mode that Enforce would not have run as new, by verdict.", "verdict"),

		processing:  measure("idempotency_processing_duration_seconds", "How long handlers run.", workBuckets),
		claiming:    measure("oncebox_claim_duration_seconds", "How long it takes to get a claim or a lease, or to find it held.", storeBuckets),
		committing:  measure("oncebox_commit_duration_seconds", "How long it takes to commit, or to settle a record.", storeBuckets),
		transaction: measure("oncebox_transaction_duration_seconds", "How long a claim or a lease is held until it is committed or released.", workBuckets),
		waited:      measure("oncebox_lock_wait_seconds", "How long deliveries waited for another delivery of the same intent.", storeBuckets),
	}
}

// consumerSeries are the metrics of one consumer. They start at zero, so that the first event shows as an increase.
type consumerSeries struct {
	duplicates, lockTimeouts, mismatches, created, reclaims  prometheus.Counter
	unknownCommits, leasesLost, heartbeats, windows, flooded prometheus.Counter
	deliveries, failedRuns, dead, observed                   *prometheus.CounterVec
	processing, claiming, committing, transaction, waited    prometheus.Observer

	deferred prometheus.Counter
	lanes    *lanesState
}

func (v *consumerVectors) series(name string) *consumerSeries {
	of := prometheus.Labels{"consumer": name}
	s := &consumerSeries{
		duplicates: v.duplicates.With(of), lockTimeouts: v.lockTimeouts.With(of), mismatches: v.mismatches.With(of),
		created: v.created.With(of), reclaims: v.reclaims.With(of),
		unknownCommits: v.unknownCommits.With(of), leasesLost: v.leasesLost.With(of), heartbeats: v.heartbeats.With(of),
		windows: v.windows.With(of), flooded: v.flooded.With(of),
		deliveries: v.deliveries.MustCurryWith(of), failedRuns: v.failedRuns.MustCurryWith(of),
		dead: v.dead.MustCurryWith(of), observed: v.observed.MustCurryWith(of),
		processing: v.processing.With(of), claiming: v.claiming.With(of), committing: v.committing.With(of),
		transaction: v.transaction.With(of), waited: v.waited.With(of),
		deferred: v.deferred.With(of), lanes: v.lanes.of(name),
	}
	for _, outcome := range []consumer.EventKind{
		consumer.EventClaimed, consumer.EventDuplicate, consumer.EventIgnored, consumer.EventStale, consumer.EventDeferred, consumer.EventBusy,
		consumer.EventFailed, consumer.EventDead, consumer.EventUnavailable, consumer.EventLeaseLost, consumer.EventReconciled,
		consumer.EventAbandoned, consumer.EventFlooded,
	} {
		s.deliveries.WithLabelValues(string(outcome))
	}
	for _, class := range []dedup.Class{
		dedup.ClassPermanent, dedup.ClassExhausted, dedup.ClassIndeterminate, dedup.ClassKeyReused, dedup.ClassInvalidKey, dedup.ClassExpired,
	} {
		s.dead.WithLabelValues(string(class))
	}
	for _, class := range []dedup.Class{
		dedup.ClassTransient, dedup.ClassPermanent, dedup.ClassExhausted, dedup.ClassIndeterminate, dedup.ClassInfrastructure, dedup.ClassCanceled, panicked,
	} {
		s.failedRuns.WithLabelValues(string(class))
	}
	for _, verdict := range []dedup.Verdict{dedup.Replay, dedup.Busy, dedup.KeyReused, dedup.FailedBefore, dedup.Expired} {
		s.observed.WithLabelValues(string(verdict))
	}
	for _, class := range []dedup.Class{dedup.ClassInvalidKey, dedup.ClassInfrastructure, "refused"} {
		s.observed.WithLabelValues(string(class))
	}
	return s
}

// panicked is the class of a run that has ended in a panic.
const panicked = "panic"

// Expect makes the counters of consumers exist at 0, so that their first event shows as an increase. That happens by itself
// if [Metrics.Consumer] is a consumer's OnEvent: use Expect if a function of yours calls it.
func (m *Metrics) Expect(consumers ...string) {
	for _, name := range consumers {
		m.consumers.of(name)
	}
}

// Consumer records the outcome of a delivery. Use it as OnEvent in [consumer.Config], and in the configurations of
// webhook endpoints and HTTP guards.
func (m *Metrics) Consumer(ctx context.Context, event consumer.Event) {
	s := m.consumers.of(event.Consumer)
	switch event.Kind {
	case "": // the consumer was made
		return
	case consumer.EventReclaimed:
		s.reclaims.Inc()
		return
	case consumer.EventObserved:
		s.observed.WithLabelValues(cmp.Or(string(event.Verdict), string(event.Class))).Inc()
		if event.Verdict == dedup.KeyReused {
			s.mismatches.Inc()
		}
		return
	}
	s.deliveries.WithLabelValues(string(event.Kind)).Inc()
	s.count(event)
	s.lanes.note(event.Lanes)
	s.measure(ctx, event)
}

func (s *consumerSeries) count(event consumer.Event) {
	add := func(to prometheus.Counter, is bool) {
		if is {
			to.Inc()
		}
	}
	add(s.created, event.New)
	add(s.deferred, event.Deferred)
	add(s.duplicates, event.Kind == consumer.EventDuplicate)
	add(s.lockTimeouts, event.Kind == consumer.EventBusy)
	add(s.leasesLost, event.Kind == consumer.EventLeaseLost)
	add(s.flooded, event.Kind == consumer.EventFlooded)
	add(s.mismatches, event.Class == dedup.ClassKeyReused)
	add(s.unknownCommits, event.Fault == consumer.FaultUnknownCommit)
	add(s.heartbeats, event.Fault == consumer.FaultHeartbeat)
	add(s.windows, event.Fault == consumer.FaultWindowOver)
	switch event.Kind {
	case consumer.EventDead:
		s.dead.WithLabelValues(string(event.Class)).Inc()
	case consumer.EventFailed, consumer.EventUnavailable:
	default:
		return
	}
	if event.Running > 0 {
		s.failedRuns.WithLabelValues(cmp.Or(string(event.Class), panicked)).Inc()
	}
}

func (s *consumerSeries) measure(ctx context.Context, event consumer.Event) {
	seen := exemplar(ctx)
	observe(s.processing, event.Running, seen)
	observe(s.claiming, event.Claiming, seen)
	observe(s.committing, event.Committing, seen)
	observe(s.waited, event.Waited, seen)
	if event.Running > 0 {
		observe(s.transaction, event.Claiming+event.Running+event.Committing, seen)
	}
}
