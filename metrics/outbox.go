package metrics

import (
	"context"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncebox/oncebox/outbox"
)

// outboxSeries are the metrics of the relays of this process.
type outboxSeries struct {
	published, parked, dead, fenced, failures, outages prometheus.Counter
	outage, heldKeys                                   prometheus.Gauge
	age                                                prometheus.Histogram
	held                                               *heldKeys
}

// heldKeys remembers how many keys of each bucket are held up.
type heldKeys struct {
	mu      sync.Mutex // guards buckets
	buckets map[int]int
}

func newOutboxSeries(add *maker) outboxSeries {
	return outboxSeries{
		published: add.counter("oncebox_outbox_published_total", "Messages that their broker has confirmed."),
		parked:    add.counter("oncebox_outbox_parked_total", "Messages that were parked because publishing failed or their ordering key was blocked."),
		dead:      add.counter("oncebox_outbox_dead_total", "Dead messages, which relays no longer retry; they stay parked."),
		fenced:    add.counter("oncebox_outbox_fenced_total", "Relay writes that were refused because another relay had taken over the bucket."),
		failures:  add.counter("oncebox_outbox_failures_total", "Database failures after which a relay restarted."),
		outages:   add.counter("oncebox_outbox_outages_total", "Outages of the broker."),
		outage:    add.gauge("oncebox_outbox_outage", "1 while a relay of this process waits for the broker."),
		heldKeys:  add.gauge("oncebox_outbox_held_keys", "Ordering keys blocked by parked messages, in this process's buckets."),
		age: register(add, prometheus.NewHistogram(histogramOf("oncebox_outbox_publish_age_seconds",
			"Age of the oldest message of a page when it was published.", ageBuckets))),
		held: &heldKeys{buckets: map[int]int{}},
	}
}

// Outbox records a relay's events. Use it as OnEvent in [outbox.RelayConfig].
func (m *Metrics) Outbox(ctx context.Context, event outbox.Event) {
	s, count := &m.outbox, float64(event.Count)
	switch event.Kind {
	case outbox.EventPublished:
		s.published.Add(count)
		observe(s.age, event.Age, exemplar(ctx))
	case outbox.EventParked:
		s.parked.Add(count)
	case outbox.EventDead:
		s.dead.Add(count)
	case outbox.EventFailed:
		s.failures.Inc()
	case outbox.EventOutage:
		s.outages.Inc()
		s.outage.Set(1)
	case outbox.EventRecovered:
		s.outage.Set(0)
	case outbox.EventHeldUp:
		s.hold(event.Bucket, event.Count)
	case outbox.EventReleased:
		s.hold(event.Bucket, 0)
	case outbox.EventFenced:
		s.fenced.Inc()
		s.hold(event.Bucket, 0)
	}
}

func (s *outboxSeries) hold(bucket, keys int) {
	s.held.mu.Lock()
	defer s.held.mu.Unlock()
	s.held.buckets[bucket] = keys
	sum := 0
	for _, one := range s.held.buckets {
		sum += one
	}
	s.heldKeys.Set(float64(sum))
}
