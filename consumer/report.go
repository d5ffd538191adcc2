package consumer

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store"
)

const (
	// reportEvery is often enough to see that a consumer falls behind, and costs nothing.
	reportEvery = time.Minute
	// reportTimeout is how long a report may delay a delivery.
	reportTimeout = time.Second
)

// process identifies this process in its reports.
var process = sync.OnceValue(func() (id [16]byte) {
	_, _ = rand.Read(id[:]) // never fails
	return id
})

// reports periodically sends a consumer's settings and progress to the store; see [store.Watched].
type reports struct {
	settings store.Settings // without the fields that come from deliveries
	since    time.Time

	next    atomic.Int64 // when the next is due, as time.Duration after since
	slowest atomic.Int64 // longest handler run since the last report, as time.Duration
	oldest  atomic.Int64 // least stamp − (arrival − since) since the last report, in Unix microseconds; 0 for none
}

func newReports(config Config) *reports {
	return &reports{since: time.Now(), settings: store.Settings{
		Path: "transactional", Front: config.Front, Retention: config.Retention, Horizon: config.Horizon,
		HandlerTimeout: config.HandlerTimeout, Concurrency: config.Concurrency,
		StableTime: timed(config.Key), Fingerprint: config.Fingerprint != nil,
	}}
}

// lease adds what only a leased consumer has.
func (r *reports) lease(config LeasedConfig) {
	r.settings.Path, r.settings.Lease, r.settings.NoHeartbeat = "leased", config.Lease, config.NoHeartbeat
	r.settings.Recovery = string(config.Recovery.path)
	r.settings.Answers, r.settings.Sealed = string(config.Answers.Policy), config.Answers.Encryption != nil
}

// report sends a report if one is due. It runs before a delivery claims, while that holds no connection. A
// failed report is retried when the next is due.
func (c *core) report(ctx context.Context, d *delivery) {
	r := c.reports
	if c.roles.watched == nil {
		return
	}
	now, due := d.began.Sub(r.since).Truncate(time.Microsecond), r.next.Load()
	if !d.stamp.IsZero() {
		lower(&r.oldest, d.stamp.Add(-now).UnixMicro())
	}
	if int64(now) < due || c.pause.pending() || !r.next.CompareAndSwap(due, int64(now+reportEvery)) {
		return
	}
	oldest, slowest := r.oldest.Swap(0), r.slowest.Swap(0)
	report := store.Report{
		Process: process(), Consumer: c.identity, Clock: time.Now(), Slowest: time.Duration(slowest), Settings: r.settings,
	}
	if oldest != 0 {
		report.Stamp = time.UnixMicro(oldest).Add(now) // idle time between messages is not lag
	}
	front := "calls"
	if d.letter != nil || d.from != nil {
		front = "messages"
	}
	report.Settings.Front, report.Settings.Broker = cmp.Or(report.Settings.Front, front), d.source
	report.Settings.Topics = c.places.Topics()
	report.Settings.Fingerprint = report.Settings.Fingerprint || d.comparesContent()

	bounded, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err := c.roles.watched.ReportConsumer(bounded, report); err != nil {
		lower(&r.oldest, oldest)
		raise(&r.slowest, slowest)
		c.config.Logger.DebugContext(ctx, "store takes no report", "consumer", c.config.Name, "error", err)
	}
}

// lower sets least to value if value is smaller; 0 means unset.
func lower(least *atomic.Int64, value int64) {
	for seen := least.Load(); value != 0 && (seen == 0 || value < seen); seen = least.Load() {
		if least.CompareAndSwap(seen, value) {
			return
		}
	}
}

// raise sets most to value if value is larger.
func raise(most *atomic.Int64, value int64) {
	for seen := most.Load(); value > seen; seen = most.Load() {
		if most.CompareAndSwap(seen, value) {
			return
		}
	}
}
