package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

const (
	// reportEvery is often enough to see that a consumer falls behind, and costs nothing.
	reportEvery = time.Minute
	// reportTimeout is how long a report may delay a delivery.
	reportTimeout = time.Second
	// The pauses before the retries of a failed report double from the first to the last. A consumer is never closed, so
	// they must end by themselves.
	firstReportPause, lastReportPause = 250 * time.Millisecond, 128 * time.Second
	// reportRetryTimeout is longer than reportTimeout, since no delivery waits for a retry.
	reportRetryTimeout = 5 * time.Second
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

	stored atomic.Bool                    // the store has taken one
	latest atomic.Pointer[store.Settings] // of the one report that may be retried

	next    atomic.Int64 // when the next is due, as time.Duration after since
	braked  atomic.Int64 // when a delivery last found a brake on, likewise; 0 for not since one has ended
	slowest atomic.Int64 // longest handler run since the last report, as time.Duration
	oldest  atomic.Int64 // least stamp − (arrival − since) since the last report, in Unix microseconds; 0 for none
}

func newReports(config Config) *reports {
	var types []string
	for _, name := range slices.Sorted(maps.Keys(config.Types)) {
		types = append(types, name+"\t"+config.Types[name])
	}
	var trialKey string
	if config.Mode == dedup.Observe {
		trialKey = config.KeyText
	}
	return &reports{since: time.Now(), settings: store.Settings{
		Path: "transactional", Front: config.Front, Horizon: config.Horizon,
		HandlerTimeout: config.HandlerTimeout, Concurrency: config.Concurrency,
		StableTime: config.TimedKeys, Fingerprint: config.HasFingerprint,
		Types: strings.Join(types, "\n"), Key: trialKey,
	}}
}

// noteBrake records the state of a subscription's brake. A change makes a report due.
func (r *reports) noteBrake(on, changed bool) {
	switch {
	case on:
		r.braked.Store(int64(max(time.Since(r.since), 1)))
	case changed:
		r.braked.Store(0)
	}
	if changed {
		r.next.Store(0)
	}
}

// braking reports whether a brake was on lately. A subscription that ends takes its brake with it.
func (r *reports) braking() bool {
	at := r.braked.Load()
	return at != 0 && time.Since(r.since)-time.Duration(at) < 2*reportEvery
}

// lease adds what only a leased consumer has.
func (r *reports) lease(config LeasedConfig, of *roles.Store) {
	r.settings.Path, r.settings.Lease, r.settings.NoHeartbeat = "leased", config.Lease, config.NoHeartbeat
	r.settings.Recovery = string(config.Recovery.Path)
	r.settings.Answers, r.settings.Sealed = config.Answers.Policy, seal.Encrypts(config.Answers.Encryption)
	if st := of.Encrypting; st != nil && st.Encrypts() {
		r.settings.Sealed = true
	}
}

// report sends a report if one is due. It runs before a delivery claims, while that holds no connection.
// A service knows a deployment only by its reports, so neither a failed one nor the first waits for another delivery.
func (c *Core) report(ctx context.Context, d *delivery) {
	r := c.reports
	if c.roles.Watched == nil || d.due() != nil { // a retry says nothing about the broker's backlog
		return
	}
	now, due := d.began.Sub(r.since).Truncate(time.Microsecond), r.next.Load()
	if !d.stamp.IsZero() {
		lower(&r.oldest, d.stamp.Add(-now).UnixMicro())
	}
	if lanes := d.lanes(); lanes != nil && !d.stamp.IsZero() && !lanes.Floor.IsZero() { // a reread begins there
		lower(&r.oldest, lanes.Floor.Add(-now).UnixMicro())
	}
	if int64(now) < due && !d.isRedrivenAfter(r.since.Add(time.Duration(due)-reportEvery)) { // other consumers wait for it; see fateOf
		return
	}
	outage := c.breaker.pending()
	if outage && r.stored.Load() || !r.next.CompareAndSwap(due, int64(now+reportEvery)) {
		return
	}
	settings, front := r.settings, "calls"
	if !d.isCall() {
		front = "messages"
	}
	settings.Front, settings.Broker, settings.Retention = cmp.Or(settings.Front, front), d.source, c.retention()
	settings.Topics, settings.Braking = c.config.Topics(), r.braking()
	settings.Fingerprint = settings.Fingerprint || d.comparesContent()
	r.latest.Store(&settings)

	if !outage {
		err := c.sendReport(ctx, settings, now, reportTimeout)
		if err == nil {
			return
		}
		c.config.Logger.DebugContext(ctx, "store takes no report", "consumer", c.config.Name, "error", err)
	}
	c.retryReport(&settings, now, firstReportPause)
}

// reportBrake does not wait for the next message: all that are left may be deferred, and their retries send no report.
func (c *Core) reportBrake(d *delivery) {
	r := c.reports
	if last := r.latest.Load(); last != nil {
		settings := *last
		if settings.Braking = r.braking(); r.latest.CompareAndSwap(last, &settings) {
			c.retryReport(&settings, d.began.Sub(r.since).Truncate(time.Microsecond), firstReportPause)
		}
	}
}

// retryReport sends a report after a pause, and again after longer ones, until it is stored or a newer one replaces it.
// It leaves out the tries that fall into an outage.
func (c *Core) retryReport(settings *store.Settings, asOf, after time.Duration) {
	time.AfterFunc(after, func() {
		if c.reports.latest.Load() != settings {
			return
		}
		failed := c.breaker.pending() || c.sendReport(context.Background(), *settings, asOf, reportRetryTimeout) != nil
		if failed && after < lastReportPause {
			c.retryReport(settings, asOf, 2*after)
		}
	})
}

// sendReport stores the settings with the progress since the last report, which is kept for the next if that fails. asOf
// is when its delivery arrived, after reports.since. A later time would tell the sweeper of progress that was not made.
func (c *Core) sendReport(ctx context.Context, settings store.Settings, asOf, timeout time.Duration) error {
	r := c.reports
	oldest, slowest := r.oldest.Swap(0), r.slowest.Swap(0)
	report := store.Report{Process: process(), Consumer: c.claimant(), Clock: time.Now(), Slowest: time.Duration(slowest), Settings: settings}
	if oldest != 0 {
		report.Stamp = time.UnixMicro(oldest).Add(asOf) // idle time between messages is not lag
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := c.roles.Watched.ReportConsumer(ctx, report); err != nil {
		lower(&r.oldest, oldest)
		raise(&r.slowest, slowest)
		return err
	}
	r.stored.Store(true)
	return nil
}

// HasSent reports whether a report is from this very consumer, and so tells nothing of earlier ones.
func (c *Core) HasSent(one store.Reported) bool {
	return one.Process == process() && one.Consumer.Name == c.config.Name && one.Clock.After(c.reports.since)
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
